package compose_test

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
)

func TestWebServiceStartsFirstBesideItsWorker(t *testing.T) {
	t.Parallel()
	const (
		route  = "x-mezzo: {route: {host: example.test, port: 8000}}"
		app    = "image: app, volumes: ['up:/up']"
		pinned = "@sha256:0000000000000000000000000000000000000000000000000000000000000000', volumes: ['up:/up']"
	)
	for name, c := range map[string]struct {
		web, extension, worker string
		surge                  int
	}{
		"a worker":               {web: app, worker: app, surge: 1},
		"another spelling":       {web: app, worker: "image: 'docker.io/library/app:latest', volumes: ['up:/files']", surge: 1},
		"one digest":             {web: "image: 'app:1" + pinned, worker: "image: 'app" + pinned, surge: 1},
		"one build":              {web: "build: ., volumes: ['up:/up']", worker: "build: ., volumes: ['up:/up']", surge: 1},
		"the built image":        {web: app + ", build: .", worker: app, surge: 1},
		"no order":               {web: app + ", deploy: {update_config: {failure_action: pause}}", worker: app, surge: 1},
		"a volume that it reads": {web: "image: app, volumes: ['up:/up', 'db:/db:ro']", worker: app, surge: 1},

		"another image":       {web: app, worker: "image: 'app:2', volumes: ['up:/up']"},
		"another build":       {web: "build: ., volumes: ['up:/up']", worker: "build: ./other, volumes: ['up:/up']"},
		"a reader":            {web: app, worker: "image: app, volumes: ['up:/up:ro']"},
		"a volume of its own": {web: "image: app, volumes: ['up:/up', 'db:/db']", worker: app},
		"a cron job":          {web: app, worker: app + ", x-mezzo: {cron: {schedule: '@daily'}}"},
		"a single step":       {web: app, worker: app + ", restart: 'no'"},
		"no worker runs":      {web: app, worker: app + ", scale: 0"},
		"stop-first":          {web: app + ", deploy: {update_config: {order: stop-first}}", worker: app},
		"a published port":    {web: app + ", ports: ['8000:8000']", worker: app},
		"no route":            {web: app, extension: "x-mezzo: {}", worker: app},
		"a database":          {web: "image: 'couchdb:3', volumes: ['db:/db']", worker: "image: 'couchdb:3', volumes: ['db:/db']"},
	} {
		t.Run(name, func(t *testing.T) {
			text := fmt.Sprintf("services:\n  web: {%s, %s}\n  worker: {%s}\nvolumes: {up: {}, db: {}}\n",
				c.web, cmp.Or(c.extension, route), c.worker)
			web := mustLoad(t, files{"compose.yaml": text}, compose.Options{}).Jobs[0]
			if u := web.Update; *u.MaxSurge != c.surge || u.MaxUnavailable != 1-c.surge {
				t.Errorf("%s has max_surge %d and max_unavailable %d, want %d and %d", web.Name, *u.MaxSurge, u.MaxUnavailable, c.surge, 1-c.surge)
			}
		})
	}
}
