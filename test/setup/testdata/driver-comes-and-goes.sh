# $driver is the folder of the stand-in for NVIDIA's driver, and $plugin is the program isolator-gpu.
cp $plugin /run/bin
boot 1
on 1 sh -ec "mkdir /run/dev; cp -ax /dev/. $driver/dev/. /run/dev; mount --rbind /dev/pts /run/dev/pts; mount --rbind /run/dev /dev"
on 1 mount --bind $driver/proc/devices /proc/devices
serve 1 init
printf 'job "web" {\n task { command = "exec sleep 1234" }\n}\n' | on 1 mezzo job run -
service=$(on 1 pgrep -fx 'sleep 1234')

install_libraries() { on 1 mount -t overlay -o lowerdir=$1:/usr/lib64 overlay /usr/lib64; }
has_plugin() { on 1 pgrep -x isolator-gpu; }
runs_tasks() { eventually 'on 1 timeout 30 mezzo run -- true'; }
restart_agent() {
	old=$(on 1 cat $dir/agent.pid)
	on 1 kill -KILL $old
	eventually "on 1 grep -vx $old $dir/agent.pid"
}

echo a broken driver is installed
if has_plugin; then false; fi
mkdir broken
echo garbage >broken/libnvidia-ml.so.1
install_libraries /mnt/tmp/broken
eventually has_plugin
runs_tasks

echo it is repaired
on 1 umount -l /usr/lib64
install_libraries $driver/usr/lib64
eventually 'on 1 mezzo agents -o json | grep gpu_model'
eventually "on 1 timeout 30 mezzo run --gpus 1 -- sh -c 'echo the task got \$NVIDIA_VISIBLE_DEVICES'"
cat attempt

echo it vanishes
on 1 umount -l /usr/lib64
restart_agent
eventually "on 1 curl -sk https://10.7.0.1:5051/health | grep 'there is no libnvidia-ml'"
runs_tasks

echo so does the plugin
rm /run/bin/isolator-gpu
restart_agent
eventually 'on 1 curl -fsk https://10.7.0.1:5051/health'
runs_tasks
[ "$(on 1 pgrep -fx 'sleep 1234')" = "$service" ]
echo the service was never restarted
