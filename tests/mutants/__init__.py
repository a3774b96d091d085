"""`make mutants`: disables conditions of the deciding code one at a time, and reports those that no test misses.

A mutant forces one condition to a constant. Running every test against each would take days, so:

1. `conditions` wraps every condition in a probe. All mutants then share one build, and the source stays untouched.
2. `reach_map` stores in which tests each condition took the other value. No other test can notice the mutant.
3. `trials` runs only those, cheapest first, in a fork of one pytest session.
4. A failure counts only if the same test passes without the mutant. So an outdated map cannot raise the score.

Tools that select tests by line or function coverage run far more of them, since most tests reach the same lines.
"""
