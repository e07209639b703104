# This begins each script that needs the variables that the image's entrypoint sets. workspace.sh writes the files, unless the disk is full.
files=$MESOS_SANDBOX/.mezzo waited=0
until [ -z "$MEZZO_ENTRYPOINT" ] || [ -s "$files-ready" ] || [ $((waited += 1)) -gt 60 ]; do sleep 1; done
[ ! -e "$files-entered" ] || command . "$files-variables"
