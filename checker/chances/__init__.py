"""Counts the chances that a bug had in one history, so that a pass can say what it has tested.

A *chance* is a call whose wrong answer would have been reported. It is *blind* if that answer would have been exempt,
or only a doubt. One module per guarantee finds the calls:

- `second_holders`: a rival asked for a lock that was held across a fault.
- `stale_tokens`: a lock that was granted before a fault was granted again after it.
- `lost_locks`: a holder that a fault had reached asked about a lock that it had lost.
- `rules` and `minorities`: a call tested one of the rules in `checker.promise_list`.

Two rules keep the count honest:

1. It has no exemption of its own. Each module supposes the wrong answer, and asks the code that judges real ones.
2. A lock counts once for each fault. A defect shows in the first answer, so polling a held lock adds nothing.

`tests/checker/chances/test_mutation.py` gives the counted calls their wrong answers, and compares the verdicts.
"""
