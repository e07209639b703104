package compose_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
)

func TestExtension(t *testing.T) {
	t.Parallel()
	p := mustLoad(t, files{"compose.yaml": `x-backup: &backup {schedule: "@daily", secret: restic, keep: 7}
services:
  web:
    image: app
    volumes: [cache:/cache]
    deploy: {update_config: {order: start-first, delay: 9s}}
    x-mezzo:
      route: {host: "${HOST}", port: 8000}
      update: {strategy: canary}
      autoscale: {max: "${MOST}", cpu: 70}
  api:
    image: app
    ports: ["9229", "80"]
    x-mezzo:
      route: [{host: a.example.com, path: /api, port: 80}, {tcp_port: 7000}]
  db:
    image: postgres
    volumes: [data:/data, /scratch, "cache:/cache:ro"]
    x-mezzo: {backup: *backup}
  report:
    image: app
    x-mezzo: {cron: {schedule: "0 6 * * *"}}
volumes: {data: , cache: }
`}, compose.Options{Env: []string{"HOST=shop.example.com", "MOST=5"}})
	wantJob(t, p, "shop/web", `'route':[{'host':'shop.example.com','port':'8000'}]`, `'autoscale':{'max':5,'cpu':70}`,
		`'update':{'strategy':'canary','max_surge':1,'healthy_for':'9s'}`, `'shared':true`, `{'attribute':'hostname','same':true}`)
	wantJob(t, p, "shop/api", `'path':'/api'`, `'tcp_port':7000`, `'ready':{'port':'80'}`)
	wantJob(t, p, "shop/db", `'name':'shop_data','team_prefix':true,'backup':{'schedule':'@daily','keep':7,'secret':'restic'}`)
	wantJob(t, p, "shop/report", `'type':'batch'`, `'cron':{'schedule':'0 6 * * *'}`)

	converted, err := jobfile.Format(p.Jobs)
	if err != nil || strings.Count(string(converted), "backup {") != 1 {
		t.Fatalf("got %v:\n%s", err, converted)
	}
	wantIn(t, string(converted), `"shop.example.com"`, `"canary"`, "autoscale {", `"0 6 * * *"`)
}

// A backup block below a volume would otherwise look as if the volume had backups.
func TestMisplacedExtension(t *testing.T) {
	t.Parallel()
	text := web("volumes: ['data:/data']") + "volumes: {data: {x-mezzo: {backup: {secret: backups}}, x-other: 1}}\n"
	p, err := load(t, files{"compose.yaml": text}, compose.Options{})
	if err != nil {
		t.Fatal(err)
	}
	warnings := slices.DeleteFunc(p.Notes, func(n compose.Note) bool { return n.Kind != compose.Warning })
	if len(warnings) != 1 || !strings.Contains(warnings[0].String(), "x-mezzo has no effect: put it directly below the service") {
		t.Errorf("got the warnings %v", warnings)
	}
}

func TestExtensionRefusals(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]string{
		"routes: []": `:5: service "web": x-mezzo.routes: No argument or block type is named "routes". Did you mean "route"?`,
		"route:\n  - host: a.test\n  - hots: b.test": `:7: service "web": x-mezzo.route.hots: No argument or block type is named "hots". Did`,
		"route: a.test":                            `:5: service "web": x-mezzo.route: Either a JSON object`,
		"route: {host: a.test}":                    `:5: service "web": a route needs the port`,
		"route: {host: 'http://a.test', port: 80}": `service "web": invalid job "shop/web": route.host must be a name`,
		"update:\n    max_surge: many":             `:6: service "web": x-mezzo.update.max_surge: Unsuitable value: a number is required`,
		"update: {drain: }":                        `:5: service "web": x-mezzo.update.drain: `,
		"update: [{drain: 1s}, {}]":                `x-mezzo.update: Only one update block`,
		"autoscale: {cpu: 70}":                     `:5: service "web": x-mezzo.autoscale: The argument "max" is required`,
		"cron: {schedule: often}":                  `service "web": invalid job "shop/web": cron: `,
		"backup: {secret: restic}":                 `:5: service "web": backup needs a named volume`,
		"just text":                                `:4: service "web": x-mezzo: `,
	} {
		_, err := load(t, files{"compose.yaml": web("x-mezzo:\n  " + settings)}, compose.Options{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngot %v, want %q", settings, err, want)
		}
	}
}

func TestNotesAreCondensed(t *testing.T) {
	t.Parallel()
	text := "services:\n"
	for n := range 9 {
		text += fmt.Sprintf("  s%d: {image: a, dns: 1.1.1.1, cpuset: '0', environment: [OPTIONAL, 'A=$UNSET%[1]d'], user: root}\n", n)
	}
	p := mustLoad(t, files{"compose.yaml": text}, compose.Options{})
	p.Notes = compose.Condense(p.Notes)
	got := notes(p)
	wantIn(t, got, `:2: warning: service "s0": dns has no effect`, `"s0": cpuset has no effect`, "(likewise: s1, s2, s3, s4, s5 and 3 more)",
		"the variable UNSET0 isn't set", "(likewise: UNSET1, ")
	if strings.Count(got, ": warning: ") != 3 || strings.Contains(got, "OPTIONAL") {
		t.Error(got)
	}
}
