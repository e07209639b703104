# shellcheck shell=bash disable=SC2154
two_machines
busy=$(tasks)
before=$(files 1 2)

step a build whose containers fail
release failing
printf '#!/bin/sh\nexit 1\n' | put failing mezzo-init
pack failing
refused "The machine has gone back to $old" upgrade failing
cat refusal
lacks 'Upgrading.*m2' cat refusal
is_back 1
diff <(echo "$before") <(files 1 2)
tasks_get first 1

step the plan names the point of no return
release newer-format
printf '#!/bin/sh\n/mnt/tmp/shared/next/mezzo-jobs "$@" | jq ".format += 1"\n' | put newer-format mezzo-jobs
pack newer-format
upgrade newer-format --dry-run | grep -A 1 '^The job schedulers' | grep 'no way back.*new format'

step the command dies, and the machine goes back by itself
release good
pack good
interrupt 1 good --timeout 30s
is_back 1
same "$(runs 1 master)" $old
eventually 'same "$(tasks)" "$busy"'
echo all steps have passed
