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
