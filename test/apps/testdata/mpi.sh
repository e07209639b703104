cluster 2
teams shop
only_mezzo
mpirun() { PATH=$member_path as shop-dev mpirun --cpus 0.1 --mem 64 --timeout 2m -e OMPI_MCA_mpi_yield_when_idle=1 "$@"; }
no_jobs() { eventually '[ "$(as shop-dev job status -o json)" = "[]" ]'; }

# The guide, on the team's own network.
mpicc.openmpi -o sum shared/sum.c
mpirun -n 4 --per-agent 2 -- ./sum 2>said
sort -k 10 said | sed 's/^mezzo: task [^ ]*/said:/' | xargs

mpicc.openmpi -o ranks shared/ranks.c
mpirun -q -n 3 --per-agent 2 --stdin -- ./ranks word <<<42 | sort | cut -d ' ' -f 1-5 | xargs

echo hidden >token
echo "secret: $(mpirun -q -n 2 --per-agent 1 --secret TOKEN=token -- sh -c 'echo $TOKEN$RANK$MEZZO_TCP_KEY' | xargs)"
mpirun -q -n 2 --per-agent 1 -- sh -c '[ $PMIX_RANK = 0 ] && exec sleep 1000; exit 7' 2>/dev/null || echo "a rank's code: $?"
refused 'room for only 2 of 3 ranks' mpirun -n 3 --per-agent 1 -- true
refused 'nope is missing on the agent' mpirun -n 2 --per-agent 1 --mpiexec nope -- true
no_jobs

# A node that is killed ends the job, which doesn't start again.
mpirun -n 2 --per-agent 1 -- sh -c 'echo started; exec sleep 1000' >running 2>&1 &
eventually '[ $(grep -c started running) = 2 ]'
as admin kill --grace 0s "$(awk '/runs 1 of 2/ { id = $3 } END { print id }' running)"
if wait $!; then exit 1; fi
echo "starts: $(grep -c started running)"
no_jobs

allow shop host
eventually 'as shop-dev run --network host -- true'
echo "on the machines' network: $(mpirun -q -n 2 --per-agent 1 --network host -- ./sum 2>&1)"
echo "image volume: $(as shop-dev run -q --image-volume in=box -- ls in/bin/busybox)"
