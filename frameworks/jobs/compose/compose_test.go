package compose_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/compose"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

type files map[string]string

// load writes the files into a folder named shop, and loads its compose.yaml.
func load(t *testing.T, all files, options compose.Options) (*compose.Project, error) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "shop")
	for name, content := range all {
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	options.Files = []string{filepath.Join(dir, "compose.yaml")}
	return compose.Load(t.Context(), options)
}

func mustLoad(t *testing.T, all files, options compose.Options) *compose.Project {
	t.Helper()
	p, err := load(t, all, options)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// web returns a Compose file with one service, web. The given keys are added to the service, starting at line 4.
func web(keys string) string {
	return "services:\n  web:\n    image: nginx\n    " + strings.ReplaceAll(keys, "\n", "\n    ") + "\n"
}

func wantIn(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(got, w) {
			t.Errorf("%s\nis missing from:\n%s", w, got)
		}
	}
}

// wantJob checks that a job's JSON contains each wanted string. In those strings, ' stands for " and DIR stands for the project's folder.
func wantJob(t *testing.T, p *compose.Project, name string, want ...string) {
	t.Helper()
	n := slices.IndexFunc(p.Jobs, func(s job.Spec) bool { return s.Name == name })
	if n < 0 {
		t.Fatalf("no job %s in %v", name, p.Jobs)
	}
	data, _ := json.Marshal(p.Jobs[n])
	wantIn(t, strings.NewReplacer(`"`, `'`, p.Dir, "DIR").Replace(string(data)), want...)
}

func notes(p *compose.Project) (text string) {
	for _, n := range p.Notes {
		text += n.String() + "\n"
	}
	return text
}

func TestKeys(t *testing.T) {
	t.Parallel()
	for keys, want := range map[string]string{
		`command: echo "a b" $$HOME`:       `'args':['echo','a b','$HOME']`,
		"entrypoint: ''\ncommand: [ls]":    `'entrypoint':['']`,
		"entrypoint: [sh, -c]":             `'entrypoint':['sh','-c']`,
		"user: '1:2'\nworking_dir: /app":   `'working_dir':'/app'`,
		"environment: {A: 1}":              `'env':{'A':'1'}`,
		"hostname: h\ncontainer_name: C_1": `'aliases':['c_1','h']`,
		"ports: ['8080:80', '8081:80']":    `[{'name':'80','prefer':8080,'keep':true,'listen':80},{'name':'80-2','prefer':8081,'keep':true,'listen':80}]`,
		"ports: ['53:53', '53:53/udp']":    `[{'name':'53','prefer':53,'keep':true,'listen':53,'protocol':'tcp,udp'}]`,
		"ports: ['80:80']":                 `'update':{'max_surge':0,'max_unavailable':1}`,
		"ports: ['9229:9229']":             `'no_port_check':true`,
		"environment: {PORT: 1}":           `'env':{'PORT':'1'},'no_address_env':true`,
		"network_mode: host":               `'networks':['host']`,
		"restart: 'no'":                    `'retries':0`,
		"restart: on-failure:4":            `'retries':4`,
		"pull_policy: always":              `'force_pull':true`,
		"stop_grace_period: 90s":           `'kill_timeout':'1m30s'`,
		"stop_signal: SIGINT":              `['stop-signal=SIGINT']`,
		"cap_add: [NET_ADMIN]":             `['cap-add=NET_ADMIN']`,
		"extra_hosts: ['a:10.0.0.1']":      `['add-host=a:10.0.0.1']`,
		"devices: [/dev/fuse]":             `['device=/dev/fuse:/dev/fuse:rwm']`,
		"shm_size: 1g":                     `'shm_size':1024`,
		"labels: [a=b]":                    `'labels':{'a':'b'}`,
		"scale: 0":                         `'count':0`,
		"tty: true":                        `'mem':256,'limits':{'cpus':0,'mem':2048}`,
		"mem_limit: 1g\ncpus: 0.3":         `'cpus':0.1,'mem':1024,'limits':{'cpus':0.3}`,
		"gpus: all":                        `'gpus':1`,
		"volumes: ['/srv/x:/x:ro']":        `{'path':'/x','host_path':'/srv/x','read_only':true}`,
		"deploy: {mode: global}":           `'type':'system'`,
		"healthcheck: {disable: true}":     `'image_health_check':false`,

		"ulimits: {nofile: {soft: 1, hard: 2}, memlock: -1}":         `['memlock=-1:-1','nofile=1:2']`,
		"volumes: [{type: tmpfs, target: /t, tmpfs: {size: 1k}}]":    `['tmpfs=/t:size=1024']`,
		"healthcheck: {test: [CMD, ok, -q], interval: 3s}":           `'args':['ok','-q']`,
		"healthcheck: {test: ok || exit 1}":                          `'ready':{'command':'ok || exit 1','timeout':'30s'}`,
		"deploy: {restart_policy: {condition: any, delay: 5s}}":      `'restart':{'delay':'5s'}`,
		"deploy: {placement: {constraints: [node.labels.a!=b.c]}}":   `{'attribute':'a','unlike':'b\\.c'}`,
		"deploy: {update_config: {order: start-first, delay: 9s}}":   `'update':{'max_surge':1,'healthy_for':'9s'}`,
		"deploy: {resources: {reservations: {memory: 3g, cpus: 2}}}": `'cpus':2,'mem':3072,'limits':{'cpus':0,'mem':6144}`,

		"deploy: {resources: {reservations: {devices: [{capabilities: [gpu], count: 2}]}}}": `'gpus':2`,
	} {
		t.Run(keys, func(t *testing.T) {
			p := mustLoad(t, files{"compose.yaml": web(keys)}, compose.Options{})
			wantJob(t, p, "shop/web", want)
			if strings.Contains(notes(p), ": warning: ") {
				t.Error(notes(p))
			}
		})
	}
}

func TestValuesMeanWhatTheyDoInDockerCompose(t *testing.T) {
	t.Parallel()
	for keys, want := range map[string]string{
		`command: [cat, "-"]`:                                         `['cat','-']`,
		`command: [uvicorn, --host, "::"]`:                            `['uvicorn','--host','::']`,
		`command: printf "a\nb"`:                                      `['printf','a\nb']`,
		"command: |\n  ls \\\n  -l":                                   `['ls','-l']`,
		"mem_limit: 1.073741824e+9":                                   `'mem':1024`,
		"volumes: [{type: tmpfs, target: /t, tmpfs: {mode: '1770'}}]": `['tmpfs=/t:mode=1770']`,

		"restart: on-failure:3\ndeploy: {restart_policy: {delay: 5s}}":       `'restart':{'when':'failure','delay':'5s','retries':3}`,
		"restart: on-failure:3\ndeploy: {restart_policy: {condition: none}}": `'restart':{'when':'failure','retries':0}`,
	} {
		t.Run(keys, func(t *testing.T) {
			wantJob(t, mustLoad(t, files{"compose.yaml": web(keys)}, compose.Options{}), "shop/web", want)
		})
	}
}

func TestValuesThatDockerComposeRefuses(t *testing.T) {
	t.Parallel()
	for keys, want := range map[string]string{
		"mem_limit: -1":                  "compose.yaml:4: services.web.mem_limit: invalid value -1: must not be negative",
		"command: [cat, -]":              "isn't valid YAML: yaml: line 4",
		"command: [uvicorn, --host, ::]": "services.web.command.2 must be a string",
		"shm_size: -1":                   "compose.yaml:4: services.web.shm_size",
		"mem_swappiness: 101":            "compose.yaml:4: services.web.mem_swappiness",
	} {
		if _, err := load(t, files{"compose.yaml": web(keys)}, compose.Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", keys, err, want)
		}
	}
}

func TestFixedMemory(t *testing.T) {
	t.Parallel()
	p := mustLoad(t, files{"compose.yaml": web("")}, compose.Options{FixedMemory: true})
	wantJob(t, p, "shop/web", `'mem':1024,'limits':{'cpus':0}`)
}

func TestDependencies(t *testing.T) {
	t.Parallel()
	p := mustLoad(t, files{"compose.yaml": `name: My_Shop
services:
  app:
    image: app
    links: ["My_DB:database"]
    depends_on:
      migrate: {condition: service_completed_successfully}
      debug: {condition: service_started, required: false}
  migrate:
    image: app
    depends_on: {My_DB: {condition: service_healthy}}
  My_DB: {image: postgres, networks: {default: {aliases: [pg]}}}
  debug: {image: busybox, profiles: [debug]}
`}, compose.Options{})
	wantJob(t, p, "my-shop/app", `'after':['my-shop/migrate']`, `'after_start':['my-shop/my-db']`,
		`'dependency':[{'job':'my-shop/my-db','restart':true}]`)
	wantJob(t, p, "my-shop/migrate", `'type':'batch'`, `'after':['my-shop/my-db']`)
	wantJob(t, p, "my-shop/my-db", `'aliases':['my_db','pg','database']`)
	if p.Jobs[0].Name != "my-shop/my-db" || p.Jobs[2].Name != "my-shop/app" || !slices.Equal(p.Inactive, []string{"my-shop/debug"}) {
		t.Errorf("jobs %v, inactive %v", p.Jobs, p.Inactive)
	}
}

func TestVolumes(t *testing.T) {
	t.Parallel()
	p := mustLoad(t, files{"nginx.conf": "", "site/index.html": "", "data/seed": "", "../common/a": "", "compose.yaml": `services:
  front:
    image: nginx
    volumes:
      - ./nginx.conf:/etc/nginx.conf:ro
      - ./site:/site:ro
      - ./data:/data:ro
      - ../common:/common:ro
  writer:
    image: app
    scale: 2
    volumes: [./data:/data, ./new:/new, cache:/cache]
  backup: {image: app, volumes_from: ["writer:ro"], volumes: [/scratch]}
volumes: {cache: }
`}, compose.Options{})
	wantJob(t, p, "shop/front", `{'source':'DIR/nginx.conf','path':'/etc/nginx.conf','read_only':true,'all':true}`,
		`{'source':'DIR/site','path':'/site','read_only':true,'all':true}`, `/common','path':'/common'`,
		`'read_only':true,'all':true,'sync':true`, // a reader restarts when the folder changes
		`'volume':[{'path':'/data','name':'shop_data-`, `'after_start':['shop/writer']`)
	wantJob(t, p, "shop/writer", `'upload':[{'source':'DIR/data','path':'/data','all':true,'sync':true`, `{'path':'/data','name':'shop_data-`,
		`{'path':'/new','name':'shop_new-`, `'name':'shop_cache'`, `'shared':true`, `{'attribute':'hostname','same':true}`)
	wantJob(t, p, "shop/backup", `'name':'shop_backup-scratch-`, `'name':'shop_cache'`, `'read_only':true`)
	wantIn(t, notes(p), `compose.yaml:5: note: service "front": the file ./nginx.conf is copied`,
		`compose.yaml:12: note: service "writer": the folder ./data becomes the volume`, `it runs on one agent with backup and front`)
}

func TestSecretsAndConfigs(t *testing.T) {
	t.Parallel()
	p := mustLoad(t, files{"password.txt": "hunter2", "big": strings.Repeat("x", 100_000), "compose.yaml": web(
		"secrets: [password, {source: token, target: t, mode: 0400}, theirs]\nconfigs: [{source: small, target: /etc/small}, big]") + `
secrets: {password: {file: password.txt}, token: {environment: TOKEN}, theirs: {external: true}}
configs: {small: {content: "token ${TOKEN}"}, big: {file: big}}
`}, compose.Options{Env: []string{"TOKEN=abc"}})
	wantJob(t, p, "shop/web", `{'name':'shop_password','file':'/run/secrets/password','mode':'0444'}`,
		`{'name':'shop_token','file':'/run/secrets/t','mode':'0400'}`, `{'name':'theirs',`,
		`{'path':'/etc/small','content':'token abc','mode':'0444'}`, `{'source':'DIR/big','path':'/big'`)
	if len(p.Secrets) != 2 || string(p.Secrets[0].Value) != "hunter2" || string(p.Secrets[1].Value) != "abc" {
		t.Errorf("secrets: %q", p.Secrets)
	}
}

func TestSeveralFiles(t *testing.T) {
	t.Parallel()
	p := mustLoad(t, files{
		"compose.yaml": `include: [db/compose.yaml]
services:
  web:
    extends: {file: base/base.yaml, service: base}
    env_file: web.env
  debug: {image: busybox, profiles: [debug]}
`,
		"compose.override.yaml": "services:\n  web:\n    dns: 1.1.1.1\n    environment: {B: override}\n",
		"base/base.yaml":        "services:\n  base:\n    image: web:${TAG}-${FLAVOR}\n    cpuset: '0'\n    volumes: ['./a:/a']\n",
		"base/a":                "",
		"db/compose.yaml":       "services:\n  db:\n    image: postgres\n    env_file: db.env\n    cpu_shares: 5\n",
		"db/db.env":             "C=1",
		".env":                  "\ufeffTAG=1\r\nFLAVOR=file\r\nCOMPOSE_PROFILES=debug\r\nCOMPOSE_PROJECT_NAME=store\r\n",
		"web.env":               "A=file\r\nB=file\r\n",
	}, compose.Options{Env: []string{"FLAVOR=shell"}})
	wantJob(t, p, "store/web", `'image':'web:1-shell'`, `'env':{'A':'file','B':'override'}`, `'source':'DIR/base/a'`)
	wantJob(t, p, "store/db", `'env':{'C':'1'}`)
	wantJob(t, p, "store/debug")
	wantIn(t, notes(p), `compose.override.yaml:3: warning: service "web": dns has no effect`, `base.yaml:4: warning: service "web": cpuset`,
		`db/compose.yaml:5: warning: service "db": cpu_shares`)
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	t.Parallel()
	const plain = `version: "2"
x-common: &common
  image: nginx
  oom_score_adj: 5
services:
  web:
    <<: *common
    mem_limit: 64m
    environment:
      - A=${MISSING}
`
	for name, text := range map[string]string{
		"plain": plain, "CRLF and BOM": "\ufeff" + strings.ReplaceAll(plain, "\n", "\r\n"), "tabs": strings.ReplaceAll(plain, "  ", "\t"),
	} {
		t.Run(name, func(t *testing.T) {
			p := mustLoad(t, files{"compose.yaml": text}, compose.Options{})
			wantJob(t, p, "shop/web", `'env':{'A':''}`, `'mem':64`, `'image':'nginx'`)
			wantIn(t, notes(p), ":1: warning: version", `:4: warning: service "web": oom_score_adj`, ":10: warning: the variable MISSING isn't set")
		})
	}
}

func TestWarnings(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		web("mem_swappiness: 0"):                                   `:4: warning: service "web": mem_swappiness has no effect`,
		web("ports:\n- 8080:8080\n- 127.0.0.1:81:80"):              `:6: warning: service "web": port 80 isn't published`,
		web("ports:\n- 127.0.0.1:81:80"):                           `/web 81:80`,
		web("volumes:\n- ./a:/a\n- ./b:/b:z"):                      `:6: warning: service "web": volumes./b.bind.selinux has no effect`,
		web("deploy:\n  update_config:\n    max_failure_ratio: 1"): `:6: warning: service "web": deploy.update_config.max_failure_ratio has no`,
		web("") + "volumes:\n  spare:":                             `:6: warning: volume "spare": it has no effect`,
		web("") + "networks:\n  default:\n    enable_ipv6: true":   `:7: warning: network "default": enable_ipv6 has no effect`,
	} {
		wantIn(t, notes(mustLoad(t, files{"compose.yaml": text}, compose.Options{})), want)
	}
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                                   "is empty",
		"web:\n  image: nginx\n":             `below the key "services"`,
		"services:\n  web:\n\timage: nginx":  "compose.yaml:3: this line is indented with a tab",
		"services: &a\n  web:\n    <<: *a\n": "compose.yaml",
		web("imgae: x"):                      `compose.yaml:4: Compose has no key "imgae"`,
		"services:\n  a:\n    image: a:$TAG": `:3: service "a": "a:" isn't the name of an image`,
		web("user: ${WHO:?name a user}"):     "compose.yaml:4: ",
		web("profiles: [a]"):                 "--profile",
		web("restart: sometimes"):            `:4: service "web": restart can be`,
		web("cap_add: [ALMIGHTY]"):           `:4: service "web": cap_add`,
		web("network_mode: container:a"):     "sidecar",
		web("working_dir: app"):              "working_dir must be an absolute path",
		web("ports: ['9000:80', '9000:81']"): "port 9000 is published twice",
		web("") + "  WEB: {image: a}":        "rename one of them",

		web("volumes:\n- ./d:/a\n- ./d:/b"):                      `:6: service "web": the volume shop_d-`,
		web("volumes: [/var/run/docker.sock:/s]"):                "without Docker",
		web("secrets: [a]") + "secrets:\n  a: {file: gone}":      `:6: secret "a": open `,
		web("secrets: [a]") + "secrets: {a: {environment: NOT}}": "the variable NOT isn't set",
	} {
		if _, err := load(t, files{"compose.yaml": text}, compose.Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngot %v, want %q", text, err, want)
		}
	}
}
