# shellcheck shell=bash disable=SC2154
release good
pack good
five_machines
restart jobs 1 # so that the two leaders are on different machines
scheduling() { admin job scheduler members | sed -n '/leader/s/.*10\.7\.0\.\([123]\).*/m\1/p' | grep .; }
eventually 'admin status && scheduling'
start_load
before=$(tasks)

step the upgrade
leader=$(leader)
scheduling=$(scheduling)
upgrade good --backup before.backup 2>&1 | tee upgraded
sed -n 's/^Upgrading the \([a-z]*\) .* on \(m.\)\.$/\1 \2/p' upgraded >order
same "$(cut -d ' ' -f 1 order | xargs)" 'masters masters masters other other job job job'
same "$(sed -n 3p order)" "masters $leader"
same "$(tail -n 1 order)" "job $scheduling"
test -s before.backup
for n in 1 2 3; do same "$(runs $n master) $(runs $n jobs)" "$new $new"; done
for n in 1 2 3 4 5; do
	same "$(runs $n agent)" $new
	on $n grep -q "$(sha256sum <shared/good/usr/lib/mezzo/isolator-cgroups | cut -d ' ' -f 1)" $dir/agent.lock.json
	lacks 'upgrade|mezzo-(old|new)' on $n ls -A /mnt/bin $dir
done

step a second run changes nothing
processes=$(pids 1 2 3 4 5)
upgrade good | grep "All daemons run $new"
same "$(pids 1 2 3 4 5)" "$processes"

step nobody has noticed
same "$(tasks)" "$before"
no_request_lost
echo all steps have passed
