locks() { ls repositories/shop/locks; }
# hold_lock starts a backup on m2 that takes minutes.
hold_lock() {
	on 2 tc qdisc add dev eth0 root tbf rate 2mbit burst 64k latency 100ms
	volume backup --detach
	eventually '[ -n "$(locks)" ]'
}
only_on 2 db 'live = true'
only_on 1 dev job run - <<END
job "log" {
  task {
    image        = "restic"
    command      = "exec sleep 10000"
    kill_timeout = "1s"
    volume "/data" {
      name = "shop_log"
      backup {
        secret = "backups"
        image  = "restic"
      }
    }
  }
  update { healthy_for = "0s" }
}
END
dev job volume backup shop_log
inside 'head -c 20000000 /dev/urandom >bulk'

echo a killed backup holds up no other machine
hold_lock
on 2 pkill -KILL -x restic
eventually "about '.operation.phase == \"failed\"'"
on 2 tc qdisc del dev eth0 root
[ -n "$(locks)" ]
dev job volume backup shop_log --detach
eventually "about '.operation.phase == \"succeeded\"' shop_log"
lacks . locks

echo a backup on an unreachable machine keeps its lock
hold_lock
on 1 ip route add blackhole 10.7.0.2; on 2 ip route add blackhole 10.7.0.1
on 2 tc qdisc change dev eth0 root tbf rate 200kbit burst 64k latency 100ms
lock=$(locks)
volume cancel
dev job volume backup shop_log --detach
eventually "about '.problem // \"\" | test(\"be reached\")'"
eventually "about .operation.message shop_log | grep 'waiting for the lock of another backup.* on m2, .*expires at'"
same "$(locks)" $lock
on 2 tc qdisc del dev eth0 root
on 1 ip route del blackhole 10.7.0.2; on 2 ip route del blackhole 10.7.0.1
eventually "about '.operation.phase == \"succeeded\"' shop_log"
stock check --quiet

echo a restore says whose backup it has taken
dev job volume restore shop_log --snapshot $(about '.backups.snapshots[-1].id' shop_log) >own
lacks 'which is a backup of' cat own
volume restore --snapshot $(about '.backups.snapshots[-1].id' shop_log) >other
grep 'which is a backup of the volume shop_log' other
