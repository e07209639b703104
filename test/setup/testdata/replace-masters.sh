# Machine 2 runs a client and a head, which both start while m1 is the only master. Then m3 replaces m1, and m4 replaces m3.
cp -r "$PYTHON_SDK" shared/
chmod -R a+rX shared
site client 2 'image = "box"' | as shop-dev job run -
as shop-dev job run - <<'END'
job "worker" {
  type = "batch"
  parameter "N" {}
  task { command = "true" }
}
job "head" {
  constraint "hostname" { is = "m2" }
  update { healthy_for = "0s" }
  task {
    dispatches = ["worker"]
    env        = { PYTHONPATH = "/mnt/tmp/shared" }
    command    = <<-EOT
      exec python3 -c '
      import os, time
      from mezzo_framework.jobs import Client
      client = Client(patience=600)
      while True:
          if os.path.exists("ask"):
              client.call("GET", "/v1/dispatches/worker")
              os.remove("ask")
          time.sleep(0.2)'
    EOT
  }
}
END
instances() { for job in client head; do as shop-dev job status $job -o json | jq -ec '[.instances[].id]'; done; }
before=$(instances)

for new in 3 4; do
	power_on $new
	serve $new join "$(as admin cluster token --master)" >/dev/null
	on $leader mezzo cluster leave --dir $dir --yes >/dev/null
	power_off $leader
	leader=$new

	# The client has never asked for this name, so no earlier answer can help it.
	site late$new 2 'image = "box"' >late.hcl
	eventually 'as shop-dev job run late.hcl'
	eventually "[ \"\$(get client late$new)\" = late$new ]"
	as shop-dev exec head -- touch ask
	eventually 'as shop-dev exec head -- test ! -e ask'
done
[ "$(instances)" = "$before" ]
echo both masters were replaced
