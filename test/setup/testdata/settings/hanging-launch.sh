power_on 1
found
mine 1.0.0 | on 1 tee -a $dir/agent.hcl >/dev/null
on 1 mezzo plugin lock $dir/agent.hcl >/dev/null
restart agent 1
admin wait --agents 1

step a version whose launches hang
refused 'm1: the trial container has failed' admin plugin rollout isolator mine 1.3.0 --healthy-for 1s
cat refusal
tasks_get 1.0.0 1
eventually 'admin job status >left && ! grep mezzo-trial left'
echo all steps have passed
