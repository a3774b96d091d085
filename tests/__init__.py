"""A map of the tests. Suites mirror the packages checker, cluster, fencepost, nemesis and workloads; beside them are

bench, docs        benchmarks print what they say; commands, examples and tables of the pages are true
compatibility      what earlier releases stored, and what was written against them
emulated           fault mechanisms in an emulated arm64 machine with cgroup v2
fuzz               random input for whatever reads bytes from outside; `corpus` has what was found
mutants            `make mutants`: which conditions of the deciding code no test holds
newest             the newest Python, Compose and Linux that can be installed
release            `make release`: its parts, its samples, and how it resumes
test_decisions     every recording keeps its decisions and its released IDs, and its entries are true
test_layout        this map, and the rule on imports below
test_seeds         property tests draw the same examples in every run

What several suites use lies here at the top:

conftest           what holds for all tests
decisions          what the rules decide about each recording; compares or rewrites `decisions.txt`
fast               the tests that need no servers, containers or browser, as pytest arguments
sampling           runs the first parameters of a test in `make test`, and the rest as slow tests
cpu_times          records the CPU seconds of each test; `test_cpu_times` tests it
needs              the Debian packages that tests need; `install-needs` brings them
needed             marks for what a machine may lack
patience           waiting for what has to come
ports              ports for programs that have to be told one
ordinary_user      running the project as somebody who is not root
docker_engine      the machine's Docker engine; `own_engine` is a second one that may be stopped
rootless_engine    one that an ordinary user runs
compose_answers    asks Compose once about each project
ssh_hosts          containers with sshd, as hosts
tinylock_runs      runs of the example of a system of one's own
wheels             small wheels and projects that install without a package index

No test module imports another: what they share has a module beside them, whose name has no `test_`. Most used are
`fencepost/typed` (the command line), `fencepost/started` (a run as a process), `fencepost/synthetic` (constructed
histories), `fencepost/suites/made_up_runs` (run directories for them), `cluster/node/scripted` (a simulated cluster),
`cluster/standin` (a node that does nothing), `cluster/writer` (one that only writes), `cluster/libraries/connected`
(library clients as processes), `nemesis/arena` (faults on stand-ins), `workloads/simulate` (workloads in virtual time),
`checker/compare` and `checker/proofs` (the checker against an exhaustive search; run by hand for millions of
histories), `fencepost/histories` (digests of simulated runs), `fencepost/stored_verdicts` (`check`, `explain` and the
reports against a whole store).
"""
