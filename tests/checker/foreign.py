"""Histories as other tools write them."""

from __future__ import annotations

HAZELCAST = """\
{:type :invoke, :f :acquire, :process 0, :time 10, :index 0, :value {:client "c0"}}
{:type :ok, :f :acquire, :process 0, :time 20, :index 1, :value {:client "c0", :fence 1}}
{:type :info, :f :start-partition, :process :nemesis, :time 25, :index 2, :value nil}
{:type :invoke, :f :acquire, :process 1, :time 30, :index 3, :value {:client "c1"}}
{:type :invoke, :f :release, :process 0, :time 40, :index 4, :value {:client "c0"}}
{:type :ok, :f :release, :process 0, :time 50, :index 5, :value {:client "c0"}}
{:type :ok, :f :acquire, :process 1, :time 60, :index 6, :value {:client "c1", :fence 2}}
"""
JEPSEN_LOG = """\
INFO  jepsen.core - something else
INFO  jepsen.util - 3\t:invoke\t:acquire\tnil
INFO  jepsen.util - 3\t:ok\t:acquire\tnil
INFO  jepsen.util - 4\t:invoke\t:acquire\tnil
INFO  jepsen.util - 4\t:info\t:acquire\t:timed-out
INFO  jepsen.util - 3\t:invoke\t:release\tnil
INFO  jepsen.util - 3\t:ok\t:release\tnil
INFO  jepsen.util - :nemesis\t:info\t:start\tnil
2015-01-01 12:00:00,000 INFO  jepsen.util - 5\t:invoke\t:cas\t[1 2]
"""
