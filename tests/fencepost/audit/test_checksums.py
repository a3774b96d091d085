"""Every changed, added or removed file of an audit is named."""

import pytest

from fencepost.gates.audit import checksums

FILES = {"run/history": "calls", "run/nodes/db/log": "lines", "run/nodes/n2/log": "more lines"}


def write(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).unlink(missing_ok=True)
        if text is not None:
            (folder / name).write_text(text)


@pytest.mark.parametrize(
    ("name", "text", "is_noticed"),
    [
        ("run/history", "other calls", True),
        ("run/history", None, True),
        ("run/added", "calls", True),
        ("run/index.sqlite", "rows", False),
        ("statement.json", "{}", False),
        ("run/nodes/n1/log", "lines", False),
        ("run/nodes/n1/log", "other lines", True),
        ("run/nodes/n2/log", "lines", True),
        ("run/nodes/other/log", "lines", True),
        ("run/nodes/n1/history", "calls", True),
    ],
)
def test_only_by_products_and_followed_links_may_appear(tmp_path, name, text, is_noticed):
    write(tmp_path, FILES)
    digest = checksums.write_sums(tmp_path)
    write(tmp_path, {name: text})
    assert [change.partition(":")[0] for change in checksums.changes(tmp_path, digest)] == [name] * is_noticed


@pytest.mark.parametrize("name", ["SHA256SUMS", "run/history"])
def test_an_edited_list_and_a_file_that_became_a_link_are_noticed(tmp_path, name):
    write(audit := tmp_path / "audit", FILES)
    digest = checksums.write_sums(audit)
    if name == "SHA256SUMS":
        write(audit, {name: (audit / name).read_text() + "\n"})
    else:
        (audit / name).symlink_to((audit / name).rename(tmp_path / "outside"))
    assert [change.partition(":")[0] for change in checksums.changes(audit, digest)] == [name]
