package compose_test

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
)

func TestOptionsOfDependencies(t *testing.T) {
	t.Parallel()
	p := mustLoad(t, files{"compose.yaml": web(`depends_on:
  db: {condition: service_started, restart: true}
  cache: {condition: service_healthy, required: false}
  queue: {condition: service_started}`) + `
  db: {image: postgres}
  cache: {image: redis, healthcheck: {test: ok, interval: 5s, retries: 4, start_period: 1m}}
  queue: {image: nats}
`}, compose.Options{})
	wantJob(t, p, "shop/web", `'dependency':[{'job':'shop/cache','optional':true,'timeout':'1m20s'},{'job':'shop/db','restart':true}]`)
}

func TestTimingsOfChecks(t *testing.T) {
	t.Parallel()
	for keys, want := range map[string][]string{
		"restart: always": {`'image_ready':{}`},
		"healthcheck: {interval: 3s, start_period: 20m}":            {`'image_ready':{'interval':'3s'}`, `'deadline':'30m0s'`},
		"healthcheck: {test: ok, interval: 5m}":                     {`'interval':'5m0s','start_interval':'5s'`},
		"healthcheck: {test: ok, interval: 5m, start_interval: 2s}": {`'start_interval':'2s'`},
	} {
		wantJob(t, mustLoad(t, files{"compose.yaml": web(keys)}, compose.Options{}), "shop/web", want...)
	}
}

func TestOwnerOfSecret(t *testing.T) {
	t.Parallel()
	project := func(uid string) files {
		return files{"key": "x", "compose.yaml": web("secrets: [{source: key, uid: '"+uid+"', mode: 0400}]") + "secrets: {key: {file: key}}"}
	}
	wantJob(t, mustLoad(t, project("999"), compose.Options{}), "shop/web", `'mode':'0400','owner':'999:0'`)
	if _, err := load(t, project("postgres"), compose.Options{}); err == nil {
		t.Error("a name was accepted as a uid")
	}
}

func TestWrittenFile(t *testing.T) {
	t.Parallel()
	p := mustLoad(t, files{"state.db": "", "compose.yaml": `services:
  admin: {image: app, volumes: ["./state.db:/state.db", "./state.db:/again"]}
  app: {image: app, user: "472:7", volumes: ["./state.db:/state.db"]}
  backup: {image: app, volumes: ["./state.db:/in:ro"]}
  viewer: {image: app, volumes_from: ["app:ro"]}
`}, compose.Options{})
	const volume = `'name':'shop_state-db-`
	wantJob(t, p, "shop/admin", volume, `'path':'/state.db','all':true,'sync':true,'owner':'472:7'}`,
		`'path':'/again','read_only':true,'all':true}`)
	wantJob(t, p, "shop/backup", volume, `'path':'/in','read_only':true,'all':true,'sync':true`, `'after_start':['shop/admin']`)
	wantJob(t, p, "shop/viewer", volume, `'path':'/state.db','read_only':true,'all':true,'sync':true`)
}

func TestFileThatMustNotBecomeAVolume(t *testing.T) {
	t.Parallel()
	const routed = "x-mezzo: {route: {host: shop.example.com, port: 80}}"
	for _, c := range []struct {
		keys    string
		storage compose.Storage
		volumes int
	}{
		{keys: "scale: 2"},
		{keys: "deploy: {replicas: 2}"},
		{keys: "deploy: {mode: global}"},
		{keys: routed},
		{keys: "restart: always", storage: compose.InCopy},
		{keys: "restart: always", volumes: 1},
		{keys: routed, storage: compose.InVolume, volumes: 1},
	} {
		var options compose.Options
		if c.storage != "" {
			options.Storage = map[compose.Mount]compose.Storage{{Job: "shop/web", Path: "/conf"}: c.storage}
		}
		text := "services: {web: {image: app, volumes: ['./conf:/conf'], " + c.keys + "}}"
		p := mustLoad(t, files{"conf": "x", "compose.yaml": text}, options)
		if task := p.Jobs[0].Task; len(task.Volumes) != c.volumes || len(task.Uploads) != 1 || task.Uploads[0].ReadOnly != (c.volumes == 0) {
			t.Errorf("%+v: got %+v and %+v", c, task.Volumes, task.Uploads)
		}
		if c.volumes == 0 {
			wantIn(t, notes(p), "to write to it, mount a folder")
		}
	}
}
