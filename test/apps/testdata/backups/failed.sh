good() { stock snapshots --no-lock --json --tag shop_db | jq length; }
locked() { [ -n "$(ls repositories/shop/locks)" ]; }
db 'live = true' 'keep = 2'
inside 'echo first >table; mkdir churn'
volume backup

echo files that cannot be read
mkdir tree; echo second >tree/table; echo secret >tree/foreign; chown 100999 tree/foreign; chmod 600 tree/foreign
import tree
refused "couldn't be read.*foreign" volume backup
failed=$(stock snapshots --no-lock --json --tag mezzo-unfinished=shop_db | jq -er '.[0].short_id')
refused "failed, or isn't finished" volume restore --snapshot $failed
echo an owner that restic cannot record
chmod 644 tree/foreign; import tree; db 'keep = 2'
refused 'user or group 100999' volume backup
same "$(good) $(about '.backups.snapshots | length')" '1 1'
volume restore
same "$(inside 'cat table')" first

echo files that vanish
db 'live = true' 'keep = 2'
inside 'touch busy; while [ -e busy ]; do (cd churn; mkdir $(seq 200); rmdir *; touch $(seq 200); rm *); done' & churning=$!
eventually "inside '[ -e busy ]'"
volume backup
inside 'rm busy'; wait $churning
same "$(good) $(stock snapshots --no-lock --json | jq length)" '2 2'

echo 'restic is canceled, and then killed, while it has a lock'
inside 'head -c 20000000 /dev/urandom >bulk'
on 1 tc qdisc add dev eth0 root tbf rate 2mbit burst 64k latency 100ms
volume backup --detach
eventually locked
volume cancel
eventually 'lacks . ls repositories/shop/locks'
volume backup --detach
eventually locked
on 1 pkill -KILL -x restic
eventually "about '.operation.phase == \"failed\"'"
on 1 tc qdisc del dev eth0 root
volume backup
same "$(good) $(ls repositories/shop/locks)" '2 '

echo the lock of another container with the same host name
allow shop host
eventually "network=host db 'keep = 2'"
mkfifo input
on 1 env RESTIC_PASSWORD='pa$s word' shared/restic --no-cache --repo rest:http://10.7.0.254:8000/shop backup --quiet --stdin <input &
outsider=$!
exec 3>input
eventually locked
lock=$(ls repositories/shop/locks)
volume backup --detach
eventually '[ $(dev logs volume-backup/$(about .operation.id) | grep -c "waiting for a lock") -ge 2 ]'
eventually "about '.operation.step == \"queued\"'"
eventually "dev job volume list | grep -q 'waiting for the lock of .* on $(on 1 uname -n); it expires at'"
[ -e repositories/shop/locks/$lock ]
echo data >&3; exec 3>&-; wait $outsider
eventually "about '.operation.phase == \"succeeded\"'"
stock check --quiet

echo a server that deletes nothing
rclone --config /dev/null serve restic --append-only --addr 10.7.0.254:8001 repositories >log-append 2>&1 &
repository rest:http://10.7.0.254:8001/shop 'pa$s word'
db
inside 'echo third >table'
volume backup
volume restore
same "$(inside 'cat table')" third
