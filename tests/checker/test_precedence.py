"""The precedence graph: its public form, its export, and its agreement with exhaustive search."""

import networkx as nx
import pytest
from msgspec import structs

import checker
from checker import Options, Promises
from checker.lock import overlaps
from tests.checker import compare, script
from tests.checker.samples import sizes
from tests.fencepost.typed import ROOT, fencepost, written

FIRST = "0 acquire a\n0 ok 5\n"
RELEASED = FIRST + "0 release a 5\n0 ok\n"
OVERLAP = {"real-time", "held", "handover"}


def acyclic(text, options=None):
    return nx.is_directed_acyclic_graph(checker.precedence_graph(script.events(text), options))


@pytest.mark.parametrize(
    ("text", "claim", "rules"),
    [
        (RELEASED + "1 acquire a\n1 ok 5", "fencing", {"token-order"}),
        (RELEASED + "1 acquire a\n1 ok 4", "fencing", {"token-order", "real-time"}),
        (FIRST + "1 acquire a\n1 ok 6", "mutual-exclusion", OVERLAP),
        ("0 acquire a\n0 ok\n1 acquire a\n1 ok", "mutual-exclusion", OVERLAP),
    ],
    ids=["repeated token", "smaller token", "overlap", "overlap without tokens"],
)
def test_a_finding_carries_a_cycle_of_the_public_graph(text, claim, rules):
    graph = checker.precedence_graph(script.events(text))
    (finding,) = checker.check(script.events(text), [claim]).claims[claim].findings
    cycle = finding.data["precedence_cycle"]
    assert type(graph) is nx.DiGraph
    assert {edge["rule"] for edge in cycle} == rules
    assert [edge["after"] for edge in cycle] == [edge["before"] for edge in cycle[1:] + cycle[:1]]
    assert all(nx.has_path(graph, edge["before"], edge["after"]) for edge in cycle)


def test_the_graph_follows_the_promises():
    expired, other_key = FIRST + "@ 2.1\n1 acquire a\n1 ok 6", FIRST + "1 acquire b\n1 ok 4"
    assert acyclic(expired)
    assert not acyclic(expired, Options(promises=Promises(tokens="per-key", lease="never")))
    assert acyclic(other_key)
    assert not acyclic(other_key, Options(tokens_span_keys=True))
    with pytest.raises(checker.OptionsError, match="exclusive locks"):
        acyclic(FIRST, Options(promises=Promises(permits=2)))


def test_edges_stay_linear_when_many_grants_precede_many_others():
    batches = [range(1, 101), range(101, 201)]
    text = "".join(line.format(n) for batch in batches for line in ("{0} acquire a\n", "{0} ok {0}\n") for n in batch)
    graph = checker.precedence_graph(script.events(text))
    assert sum(kind == "grant" for _, kind in graph.nodes(data="kind")) == 200
    assert graph.number_of_edges() <= 9 * 200


def test_the_sweep_decides_chained_leases():
    text = FIRST + "1 acquire a\n@ 2.1\n1 ok 6\n@ 3\n2 acquire a\n2 ok 7"
    assert acyclic(text)
    assert checker.check(script.events(text)).violated == ("mutual-exclusion",)


def test_the_graph_decides_released_locks_without_the_sweep(monkeypatch):
    monkeypatch.delattr(overlaps, "_sweep")
    text = FIRST + "1 acquire a\n1 ok 6\n0 release a 5\n0 ok\n1 release a 6\n1 ok"
    assert checker.check(script.events(text), ["mutual-exclusion"]).exit_code == 1


@sizes(120, 1000)
def test_the_graph_agrees_with_exhaustive_search(histories: int):
    agreement = compare.compare(histories, seed=7, rules="graph")
    assert agreement.disagreements == []
    assert (
        min(agreement.invalid, agreement.graph_cycles, agreement.graph_decided - agreement.graph_cycles)
        > histories / 20
    )


def test_graphml_has_the_same_graph_whatever_the_key(tmp_path):
    events = [structs.replace(one, key="<é>&\x1b") for one in script.events(FIRST + "1 acquire a\n1 ok 6")]
    graph = nx.parse_graphml(fencepost("export", written(tmp_path / "h.jsonl", events), "--to", "graphml").stdout)
    assert sorted(graph.edges(data="rule")) == sorted(checker.precedence_graph(events).edges(data="rule"))
    assert graph.nodes["grant 2"] == {"kind": "grant", "key": "<é>&\\x1b", "process": 1, "index": 2, "token": 6}


@pytest.mark.slow
@pytest.mark.parametrize(("scenario", "valid"), [("mutex-kills", True), ("every-node-grants", False)])
def test_a_run_is_exported_with_a_cycle_only_if_it_is_invalid(tmp_path, scenario, valid):
    fencepost("run", ROOT / f"workloads/scenarios/{scenario}.yaml", "--place=sim", "--time-limit=8s", cwd=tmp_path)
    assert fencepost("export", "store/latest", "--to=graphml", "-o", "g.graphml", cwd=tmp_path).returncode == 0
    graph = nx.read_graphml(tmp_path / "g.graphml")
    assert (len(graph) > 100, nx.is_directed_acyclic_graph(graph)) == (True, valid)


@pytest.mark.parametrize("engine", [checker.Engine.PYTHON, checker.Engine.COLUMNS])
@pytest.mark.parametrize(("text", "code"), [(FIRST + RELEASED + "0 release a 5\n0 ok", 0), (RELEASED * 2, 1)])
def test_only_a_nested_acquire_may_repeat_its_token(tmp_path, engine, text, code):
    path = written(tmp_path / "h.jsonl", script.events(text))
    assert checker.check_file(path, ["fencing"], engine=engine).exit_code == code
