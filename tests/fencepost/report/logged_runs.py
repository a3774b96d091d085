"""Constructed runs with their nodes' logs."""


def logged(folder, node, lines):
    path = folder.timed_log(node)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(f"{at_s:9.3f} {text}\n" for at_s, text in lines))
