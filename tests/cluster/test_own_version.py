from cluster.own_version import code_digest


def test_the_digest_follows_the_code_and_not_the_manual_or_bytecode(tmp_path):
    def after_writing(name, text):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
        return code_digest(tmp_path)

    first = after_writing("checker/a.py", "1")
    assert after_writing("fencepost/docs/examples/b.py", "") == after_writing("checker/__pycache__/a.pyc", "") == first
    assert len({first, after_writing("checker/a.py", "2"), after_writing("nemesis/faults/b.py", "")}) == 3
