# What tasks with an image need from `mezzo local`. $images is a folder with the image "box".
mezzo local --print-config | sed "s|^agent {|&\n images { registry = \"$images\" }|" >mine.hcl
mezzo local mine.hcl 2>>log &
pid=$!
mezzo wait --process $pid
mezzo job scheduler --data /var/lib/jobs 2>>log-jobs &
scheduler=$!
await 'mezzo job status &>/dev/null'

mkdir site
echo uploaded >site/file
cat >site/ask <<'END'
busybox wget -O - --header "Authorization: Bearer $(busybox cat "$MEZZO_TOKEN_FILE")" "$MEZZO_SCHEDULER/v1/jobs"
END
printf 'job "worker" {\n type = "batch"\n parameter "N" {}\n task { command = "true" }\n}\n' | mezzo job run -

# run NAME NETWORK COMMAND [SETTING] runs a job with an upload as a stranger's account, and then in a user namespace.
run() {
	for namespace in false true; do
		mezzo job run - <<END
job "$1-$namespace" {
  type = "batch"
  task {
    image    = "box"
    user     = "4711"
    networks = ["$2"]
    labels   = { user_namespace = "$namespace" }
    command  = "$3"
    ${4-}
    upload "site" { path = "/site" }
  }
}
END
	done
}
run reader cluster 'busybox grep uploaded /site/file'
run head host 'sh /site/ask' 'dispatches = ["worker"]'
kill $scheduler
stop
