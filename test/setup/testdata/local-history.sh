# What is typed into a shell in a task whose HOME is its sandbox, and in one with a home of its own.
start mezzo local
install -d -o nobody /var/lib/home
for name in sandbox lasting; do
	[ $name = sandbox ] && home= || home='env = { HOME = "/var/lib/home" }'
	printf 'job "%s" {\n task {\n command = "sleep 1000"\n user = "nobody"\n %s\n }\n}\n' $name "$home" | mezzo job run -
	printf 'echo typed-$((6 * 7)) hunter2\nexit\n' | script -qec "mezzo exec -it $name -- bash" /dev/null
done
echo "on disk: [$(grep -rl hunter2 /var/lib log | xargs)]"

# A program that can't be told to keep no history.
box=$(mezzo exec sandbox -- sh -c 'echo hunter2 >~/.viminfo; echo public >~/notes; echo "$HOME"')
for file in notes .viminfo; do
	echo "$file: $(curl -s -o /dev/null -w '%{http_code}' "http://127.0.0.1:5051/files/download?path=$box/$file")"
done
echo "listed: $(curl -sf "http://127.0.0.1:5051/files/browse?path=$box" | grep -oE 'notes|viminfo' | xargs)"
stop
