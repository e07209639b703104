power_on 1
found
add 2

step a machine with --dir never gets the reboot of the system
refused 'needs the agent.s setting reboot_command' admin cluster reboot --yes
same "$(inactive)" ''

step a command that fails
write_reboot 'reboot_command = ["sh", "-c", "echo no power switch; exit 3"]'
apply >/dev/null
refused 'on m2: run sh: exit status 3: no power switch' admin cluster reboot "${pace[@]}"
grep 'fewer than three masters' refusal
same "$(inactive)" m2

step 'the repair restarts the agent, which is no reboot, and then the machine stays away'
write_reboot "$reboot_by_file"
apply --no-trial >/dev/null
start_reboot --timeout 20s
eventually '[ -e reboot-m2 ]'
power_off 2
rm reboot-m2
refused "^mezzo: on m2: " finish_reboot
cat refusal
eventually 'refused "hasn.t come back from its reboot" admin cluster reboot --yes --timeout 5s'
same "$rebooted" ''

step it returns, and only the master is left
bring_back 2
eventually 'admin cluster reboot --dry-run --timeout 10s'
start_reboot
finish_reboot
same "$rebooted" 'm1 '
same "$(inactive)" '' # m2 has found its master again

step only a machine that asks reboots, and it stays as the operator has left it
rebooted=
admin cluster reboot --yes --if-needed | grep 'No machine needs a reboot'
on 2 touch /run/reboot-required
admin agent deactivate m2
start_reboot --if-needed
finish_reboot
same "$rebooted" 'm2 '
same "$(inactive)" m2

step a clustered job with all members on one machine is refused, but replicas that share a volume are only named
# run_pair NAME SETTING runs two instances. m1 is the only active machine.
run_pair() {
	admin job run - <<-END >/dev/null
	job "$1" {
	  count = 2
	  update { healthy_for = "0s" }
	  task {
	    image   = "box"
	    command = "exec busybox sleep 5555"
	    mem     = 32
	    $2
	  }
	}
	END
}
run_pair uploads $'volume "/data" {\nname = "default_uploads"\nshared = true\n}'
admin cluster reboot --dry-run | grep 'm1: the service default/uploads is down'
run_pair db $'volume "/data" {\nname = "default_db"\nanonymous = true\n}'
refused 'default/db would lose 2 members with m1' admin cluster reboot --yes
same "$(inactive)" m2
echo all steps have passed
