#!/bin/sh
# A migration that tells the test when it begins and ends, or is told to stop. Like a real one without its database, it waits while its
# machine is cut off.
# shellcheck disable=SC2154 # the job and its image set the variables
report() {
	until wget -qO- "$records/app/migration?task=$MESOS_TASK_ID&host=$HOST&commit=$commit&state=$1"; do sleep 1; done
}

trap 'report killed; exit 1' TERM
report running
sleep 4 &
wait $!
if [ "$flaw" = "$MEZZO_JOB" ]; then
	report failed
	exit 1
fi
report succeeded
