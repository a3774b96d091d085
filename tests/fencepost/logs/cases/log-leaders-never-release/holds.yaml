time: ts
event: msg
events:
  granted: "got lease"
  holds: "leader's round done"
key: {is: planner}
process: [pod]
host: {is: here}
