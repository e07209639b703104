# The client has a machine of its own, m3, whose cable can be pulled. Slow cables keep each copy running until then.
power_on 3
remote() { on 3 env MEZZO_MASTER=10.7.0.1:5050 MEZZO_CA_FILE=ca.pem MEZZO_PRINCIPAL=shop-dev MEZZO_SECRET_FILE=shop-dev mezzo "$@"; }
slow() { tc qdisc add dev to$1 root tbf rate 8mbit burst 64k latency 100ms; }
copying() { eventually 'dev job volume list -o json | jq -e ".[0] | .operation.phase == \"running\" and .progress.done > 1000000"'; }
failed() { eventually 'dev job volume list -o json | jq -e ".[0].operation.phase == \"failed\""'; }

echo an export whose client is cut off
echo earlier >notes.tar
slow 3
remote job volume export shop_notes notes.tar & client=$!
copying
ip link set to3 down
failed
if wait $client || [ "$(cat notes.tar)" != earlier ]; then echo a part was taken for the whole; exit 1; fi
ip link set to3 up
intact m2 first

echo a move whose target agent hangs
slow 1
dev job volume move shop_notes --to m1 --detach
copying
on 1 sh -c "kill -STOP \$(cat $dir/agent.pid)"
failed
dev job volume list -o json | jq -r '.[0].operation.message'
on 1 sh -c "kill -CONT \$(cat $dir/agent.pid)"
intact m2 first
