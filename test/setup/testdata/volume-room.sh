with() { printf 'volume "data" {\n name = "%s"\n %s\n }\n command = "%s"' "$@"; }
volume() { on 1 mezzo job volume --team web "$@"; }

# The service goes to sleep once it could write 60 MiB more.
service web db "$(with web_db 'size = "32MiB"' 'until head -c 60M /dev/zero >>data/rows; do sleep 1; done; exec sleep 1001')"
eventually 'on 1 mezzo job status --team web db | grep "100% full.*mezzo job volume grow web_db 64MiB"'
volume list | grep '(100%)'
refused "don't shrink" volume grow web_db 16MiB
volume grow web_db 128MiB
eventually 'on 1 pgrep -f "^sleep 1001$"'
echo grown

batch web free "$(with web_free '' 'head -c 100M /dev/zero >data/file && sync data/file')"
echo grew by itself
volume grow web_free 120MiB
refused 'can take at most .* share of the disk' volume grow web_free 350MiB
refused 'share of the disk on .* is left' volume grow web_db 340MiB
