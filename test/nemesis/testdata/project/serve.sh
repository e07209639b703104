#!/bin/sh
# A service that keeps telling the test which commit it runs. Each report repeats the answer to the one before, which is the test's time.
# shellcheck disable=SC2154 # the job and its image set the variables
report() {
	after=$(timeout 5 wget -qO- "$records/app/instance?task=$MESOS_TASK_ID&host=$HOST&commit=$commit&after=$after")
}

report
if [ "$flaw" = "$MEZZO_JOB" ]; then
	sleep 2 # meanwhile, the other service gets the new commit
	report
	exit 1
fi
httpd -p 8080
while sleep 1; do report; done
