suite: search
scenarios: [{fuzz: locksvc}]
