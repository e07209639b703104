package compose_test

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
)

func TestBuild(t *testing.T) {
	t.Parallel()
	p := mustLoad(t, files{"compose.yaml": `
services:
  plain: {build: ., restart: always}
  git: {build: "https://example.com/app.git#main"}
  inline: {build: {dockerfile_inline: FROM scratch}, platform: linux/arm64}
  local: {build: ., image: local, pull_policy: build}
  reuser: {image: app}
  full:
    image: app
    build:
      context: ./api
      dockerfile: docker/prod
      target: final
      args: [A=1, FROM_ENV, UNSET]
      labels: {b: "2", a: "1"}
      extra_hosts: ["db=10.0.0.1"]
      cache_from: [app:cache]
      network: host
      no_cache: true
      pull: true
      platforms: [linux/amd64, linux/arm64]
      secrets: [npm, {source: token, target: t}]
      ssh: [default]
      additional_contexts: {lib: ../lib}
      tags: [other]
secrets:
  npm: {file: .npmrc}
  token: {environment: FROM_ENV}
`}, compose.Options{Env: []string{"FROM_ENV=x"}})
	wantJob(t, p, "shop/plain", `'keep_image_volumes':true`, `'build':{'context':'.'}`)
	wantJob(t, p, "shop/git", `'build':{'context':'https://example.com/app.git#main'}`)
	wantJob(t, p, "shop/inline", `'build':{'context':'.','dockerfile_inline':'FROM scratch','platform':'linux/arm64'}`)
	wantJob(t, p, "shop/local", `'image':'not-built.invalid/image','build':{'context':'.'}`)
	for _, name := range []string{"shop/full", "shop/reuser"} {
		wantJob(t, p, name, `'image':'app','build':{'context':'api','dockerfile':'docker/prod','args':{'A':'1','FROM_ENV':'x'},'target':'final',`+
			`'options':['--label=a=1','--label=b=2','--add-host=db:10.0.0.1','--cache-from=app:cache','--network=host','--no-cache','--pull',`+
			`'--secret=id=npm,src=.npmrc','--secret=id=t,env=FROM_ENV','--ssh=default','--build-context=lib=../lib']}`)
	}
	if len(p.Secrets) > 0 {
		t.Errorf("a build's secret would be sent to the cluster: %s", p.Secrets[0].Name)
	}
	if text := notes(p); strings.Count(text, "no effect") != 1 || !strings.Contains(text, "build.tags has no effect") {
		t.Errorf("want only a warning about tags:\n%s", text)
	}
}
