"""Keeping templates compiled never changes a page, or stands in its way."""

import sys

import jinja2

from fencepost.output.report.template_cache import TemplateCache


def page(template, folder):
    environment = jinja2.Environment(loader=jinja2.DictLoader({"page": template}), bytecode_cache=TemplateCache(folder))
    return environment.get_template("page").render()


def test_what_is_kept_may_be_old_or_empty_or_impossible(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "dont_write_bytecode", False)
    assert page("{{ 1 + 1 }}", tmp_path) == "2"
    assert page("{{ 1 + 2 }}", tmp_path) == "3"
    [kept] = tmp_path.iterdir()
    kept.write_bytes(b"")
    assert page("{{ 1 + 2 }}", tmp_path) == "3"
    assert page("{{ 1 + 2 }}", kept / "no folder") == "3"
