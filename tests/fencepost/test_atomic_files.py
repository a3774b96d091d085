import json
import math

import pytest

from fencepost.basics.atomic_files import write_json


@pytest.mark.parametrize("value", [{"a": [1, {}, [], 1e300, 10**30]}, "é\n", math.inf, "\udc80", {1: None}])
def test_json_is_written_as_the_standard_library_indents_it(value, tmp_path):
    write_json(tmp_path / "a.json", [value])
    expected = json.dumps([value], indent=2, ensure_ascii=False) + "\n"
    assert (tmp_path / "a.json").read_text("utf-8") == expected.encode(errors="backslashreplace").decode()
