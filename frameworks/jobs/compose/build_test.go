package compose_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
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
      isolation: process
secrets:
  npm: {file: .npmrc}
  token: {environment: FROM_ENV}
`}, compose.Options{Env: []string{"FROM_ENV=x"}})
	wantJob(t, p, "shop/plain", `'keep_image_volumes':true`, `'build':{'context':'.','tags':['shop-plain:latest']}`)
	wantJob(t, p, "shop/git", `'build':{'context':'https://example.com/app.git#main',`)
	wantJob(t, p, "shop/inline", `'build':{'context':'.','dockerfile_inline':'FROM scratch','platform':'linux/arm64',`)
	wantJob(t, p, "shop/local", `'image':'not-built.invalid/image','build':{'context':'.','tags':['local:latest']}`)
	for _, name := range []string{"shop/full", "shop/reuser"} {
		wantJob(t, p, name, `'image':'app','build':{'context':'api','dockerfile':'docker/prod','args':{'A':'1','FROM_ENV':'x'},'target':'final',`+
			`'options':['--label=a=1','--label=b=2','--add-host=db:10.0.0.1','--cache-from=app:cache','--network=host','--no-cache','--pull',`+
			`'--secret=id=npm,src=.npmrc','--secret=id=t,env=FROM_ENV','--ssh=default','--build-context=lib=../lib'],`+
			`'tags':['app:latest','other:latest']}`)
	}
	if len(p.Secrets) > 0 {
		t.Errorf("a build's secret would be sent to the cluster: %s", p.Secrets[0].Name)
	}
	if text := notes(p); strings.Count(text, "no effect") != 1 || !strings.Contains(text, "build.isolation has no effect") {
		t.Errorf("want only a warning about isolation:\n%s", text)
	}
}

func TestBuildSecretsComeFromTheProjectsVariables(t *testing.T) {
	t.Parallel()
	p := mustLoad(t, files{".env": "FILE=hush1\nBOTH=loses\nOTHER=x\n", "compose.yaml": `
services:
  web: {build: {context: ., secrets: [file, both, unset]}}
  worker: {image: shop-web}
secrets: {file: {environment: FILE}, both: {environment: BOTH}, unset: {environment: UNSET}}
`}, compose.Options{Env: []string{"BOTH=hush2"}})
	if want := []string{"FILE=hush1", "BOTH=hush2"}; !slices.Equal(p.BuildEnv, want) {
		t.Errorf("got %q, want %q", p.BuildEnv, want)
	}
	if sent, _ := json.Marshal(p.Jobs); strings.Contains(string(sent), "hush") || len(p.Secrets) > 0 {
		t.Errorf("a build's secret would be sent to the cluster: %s, %v", sent, p.Secrets)
	}
	if text := notes(p); !strings.Contains(text, "UNSET isn't set") {
		t.Errorf("want a warning about UNSET:\n%s", text)
	}
}

func TestNamesOfABuiltImage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ top, project, image, context, becomes string }{
		{image: "shop-web", context: "web", becomes: job.UnbuiltImage},
		{image: "shop-web:latest", context: "web", becomes: job.UnbuiltImage},
		{image: "web:dev", context: "web", becomes: job.UnbuiltImage},
		{image: "docker.io/library/api:latest", context: "api", becomes: "docker.io/library/api:latest"},
		{project: "pr-1", image: "pr-1-web", context: "web", becomes: job.UnbuiltImage},
		{project: "pr-1", image: "shop-web", context: "web", becomes: job.UnbuiltImage},
		{top: "name: store", project: "pr-1", image: "store-web", context: "web", becomes: job.UnbuiltImage},
		{top: "name: store", image: "shop-web", becomes: "shop-web"},
		{image: "shop-api", becomes: "shop-api"}, // a service with an image has no default name
		{image: "api:2", becomes: "api:2"},
	} {
		p := mustLoad(t, files{"compose.yaml": c.top + `
services:
  api: {build: api, image: api}
  web: {build: {context: web, tags: ["web:dev"]}}
  worker: {image: "` + c.image + `"}
`}, compose.Options{Name: c.project})
		task, context := p.Jobs[2].Task, ""
		if task.Build != nil {
			context = task.Build.Context
		}
		if context != c.context || task.Image != c.becomes {
			t.Errorf("%+v: got the image %q with the context %q", c, task.Image, context)
		}
	}
}

func TestServiceAsABuildContext(t *testing.T) {
	t.Parallel()
	p := mustLoad(t, files{"compose.yaml": `
services:
  base: {build: base, profiles: [never]}
  web: {build: {context: ., additional_contexts: {tools: "service:base"}}}
`}, compose.Options{})
	wantJob(t, p, "shop/web", `'bases':{'tools':{'context':'base','tags':['shop-base:latest']}}`)
}
