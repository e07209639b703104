# shellcheck shell=bash disable=SC2154
release good
pack good
power_on 1
found
for n in 2 3; do add $n --master; done
add 4
masters=10.7.0.1:5050,10.7.0.2:5050,10.7.0.3:5050
pace=(--yes --no-trial --healthy-for 1s)
eventually 'admin status'

step the command dies and the power fails when the last master has its turn
upgrade good &>interrupted &
until (($(grep -c '^Upgrading the masters' interrupted) == 3)); do kill -0 $! || { cat interrupted; exit 1; }; sleep 0.1; done
on 9 sh -c 'kill -KILL $(pgrep -x mezzod)'
wait $! || true
last=$(sed -n 's/^Upgrading the masters .* on m\(.\)\.$/\1/p' interrupted | tail -n 1)
power_off $last

step the other agent stays old
eventually 'admin job status'
refused 'the masters go first' upgrade good --timeout 1m
same "$(runs 4 agent)" $old

step the command continues once the machine is back
power_on $last
launch $last join
eventually 'admin status'
upgrade good
same "$(runs $last master) $(runs $last jobs) $(runs 4 agent)" "$new $new $new"
echo all steps have passed
