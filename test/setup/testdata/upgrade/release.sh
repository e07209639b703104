# shellcheck shell=bash disable=SC2154
# The machine runs the release's programs, until its operator replaces them.
today=$old
cp -r "$RELEASE" shared/bin1
power_on 1
found
old=$(shared/bin1/mezzo version -o json | jq -r .version)
refused "runs $old, which can't receive programs" admin cluster upgrade --yes

step the operator installs the new programs, and restarts the master and the agent
cp -l --remove-destination shared/old/* shared/bin1
for daemon in master agent; do
	on 1 mezzo plugin lock $dir/$daemon.hcl >/dev/null
	restart $daemon 1
done
eventually 'admin wait --agents 1 --timeout 5s'

step the command restarts the scheduler, under the supervisor of the release
admin cluster upgrade "${pace[@]}" 2>&1 | tee upgraded
grep 'no way back' upgraded
lacks 'masters and their agents' cat upgraded
same "$(runs 1 jobs)" "$today"
echo all steps have passed
