//go:build linux

package apps

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/mezzo-cluster/mezzo/test/cluster"
	"github.com/mezzo-cluster/mezzo/test/lan"
)

// builderPrelude makes m9 a developer's machine outside the cluster. It has Debian's Buildah and Podman.
const builderPrelude = `
power_on 9
only_mezzo
builders=$cache/buildah/usr
laptop() {
	on 9 env PATH=$builders/bin:$cache/docker.io/usr/bin:$cache/docker.io/usr/sbin:$member_path \
		LD_LIBRARY_PATH=$(echo $builders/lib/*-linux-*) \
		MEZZO_BUILDER=${builder-buildah} BUILDAH_ISOLATION=chroot STORAGE_DRIVER=overlay DOCKER_HOST=unix:///run/docker.sock "$@"
}
mkdir -p disk9/home/.config/containers
echo '{"default": [{"type": "insecureAcceptAnything"}]}' >disk9/home/.config/containers/policy.json
login() { echo "mezzo login 10.7.0.1 $(grep -o -e '--fingerprint.*' out1) --principal shop-dev --secret-file /mnt/tmp/shop-dev"; }
`

// depsFolder returns the folder in which scripts/deps unpacks programs. It must have the paths, which a group installs.
func depsFolder(t testing.TB, group string, paths ...string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	check(t, err)
	cache = filepath.Join(cache, "mezzo-test")
	for _, path := range paths {
		if _, err := os.Stat(filepath.Join(cache, path)); err != nil {
			t.Fatalf("%v; run scripts/deps %s", err, group)
		}
	}
	return cache
}

// buildersFolder returns the folder in which scripts/deps has unpacked the builders.
func buildersFolder(t *testing.T) string {
	t.Helper()
	return depsFolder(t, "workloads", "buildah", "docker.io", "workloads/python.tar")
}

// followTutorial runs the tutorial as a team member, on two machines with a front door. Meanwhile, a client keeps requesting the page.
const followTutorial = `
cluster 2
teams shop
printf 'team "shop" {\nmembers = ["shop-dev"]\nhosts = ["guests.example.com"]\n}\n' | as admin team apply --yes -
as admin install ingress --yes --set image=none --set haproxy=/mnt/tmp/shared/haproxy --set machines=m1 --set mem=128 \
	--set acme_email=ops@example.com --set acme_directory=https://10.7.0.254:14000/dir --set acme_ca="$(cat pebble.pem)"
laptop buildah pull --quiet docker-archive:shared/python.tar
printf '%s\n' 'cacert = /mnt/tmp/root.pem' 'resolve = guests.example.com:443:10.7.0.1' >disk9/home/.curlrc
sed "s|^mezzo login .*|$(login)|" shared/tutorial.sh >tutorial.sh

(
	until get 1 guests.example.com 2>/dev/null; do sleep 0.2; done
	until [ -e done ]; do get 1 guests.example.com 2>&1 || echo lost; sleep 0.1; done
) >answers &
client=$!
laptop env -C shared bash -e /mnt/tmp/tutorial.sh || { as shop-dev logs --stderr guestbook/proxy; exit 1; }
touch done
wait $client
echo "the client has seen:" $(cut -d, -f1 answers | uniq | awk '!seen[$0]++'), and at last $(tail -n 1 answers | cut -d, -f1)
laptop bash -e shared/cleanup.sh
`

// TestFirstTutorial deploys a project with a Dockerfile, nginx, PostgreSQL and Redis, and serves it over HTTPS.
// It then updates the project and rolls it back.
func TestFirstTutorial(t *testing.T) {
	cache, shared := buildersFolder(t), t.TempDir()
	lan.ShareHAProxy(t, shared)
	saveTutorialImages(t, shared, filepath.Join(cache, "workloads"))
	check(t, os.CopyFS(filepath.Join(shared, "examples/guestbook"), os.DirFS(filepath.Join(cluster.Suite.Root, "examples/guestbook"))))
	steps, cleanup, _ := strings.Cut(string(content(t, filepath.Join(cluster.Suite.Root, "docs/tutorial-service.md"))), "\n## Clean up\n")
	cluster.Write(t, shared, "tutorial.sh", codeIn(steps, "sh"))
	cluster.Write(t, shared, "cleanup.sh", codeIn(cleanup, "sh"))

	want := []string{`^the client has seen: Hello Welcome, and at last Hello$`, `^guestbook/db: stopped`}
	varying := strings.NewReplacer("with docker", "with buildah")
	amounts := regexp.MustCompile(`(visit )\d+|[\d\\.]+( [KM]iB)`)
	for line := range strings.Lines(strings.ReplaceAll(codeIn(steps, "text"), "...\n", "")) {
		want = append(want, amounts.ReplaceAllString(regexp.QuoteMeta(varying.Replace(line)), `${1}[0-9.]+${2}`))
	}
	out := lan.RunMachines(t, shared, fmt.Sprintf("cache=%q", cache)+pebblePrelude+builderPrelude+followTutorial, want...)
	t.Log(out)
}

// codeIn returns a page's code blocks in one language.
func codeIn(page, language string) (code string) {
	for _, block := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(page, -1) {
		code += block[1]
	}
	return code
}

// saveTutorialImages saves stand-ins for the tutorial's stock images in dir. The Python image includes the packages
// that pip would otherwise download.
func saveTutorialImages(t *testing.T, dir, installed string) {
	t.Helper()
	saveComposeImages(t, dir, installed)
	check(t, os.Rename(filepath.Join(dir, "postgres:latest.tar"), filepath.Join(dir, "postgres:17.tar")))
	env := []string{"PATH=/usr/sbin:/usr/bin", "PIP_NO_INDEX=1", "PIP_FIND_LINKS=/wheels", "PIP_BREAK_SYSTEM_PACKAGES=1"}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: runtime.GOARCH, RootFS: v1.RootFS{Type: "layers"}, Config: v1.Config{Env: env},
	})
	check(t, err)
	for _, layer := range []string{"debian.tar", "python.tar"} {
		image, err = mutate.AppendLayers(image, static.NewLayer(content(t, filepath.Join(installed, layer)), types.DockerUncompressedLayer))
		check(t, err)
	}
	check(t, tarball.WriteToFile(filepath.Join(dir, "python.tar"), name.MustParseReference("docker.io/library/python:3.15-slim"), image))
}

// builtProject is a Compose project whose services print their images' contents. All services except "other" share one build.
const builtProject = `
mkdir -p shop/app
head -c 3M /dev/urandom >shop/app/ballast1
head -c 3M /dev/urandom >shop/app/ballast2
echo one >shop/app/code
cat >shop/app/Dockerfile.prod <<-'END'
FROM box AS app
COPY ballast1 /
COPY ballast2 /
ARG COLOR
ENV COLOR=$COLOR
CMD ["/bin/busybox", "sleep", "1000"]
COPY code /
FROM app AS broken
COPY missing /
END
cat >shop/compose.yaml <<-'END'
x-app: &app
  build: {context: app, dockerfile: Dockerfile.prod, target: "${TARGET:-app}", args: [COLOR=red], labels: {team: shop}}
  restart: always
  stop_grace_period: 1s
  x-mezzo: {update: {healthy_for: 0s, drain: 0s}}
services:
  web: *app
  worker: *app
  other:
    <<: *app
    image: box
    command: [busybox, sleep, "1000"]
    build:
      context: app
      dockerfile_inline: |
        FROM box
        COPY code /inline
END
m() { laptop mezzo "$@" 2>&1 | tee -a log-mezzo; return ${PIPESTATUS[0]}; }
has() { m exec shop/$1 -- sh -c "$2"; }
versions() { for job in web worker other; do m job status shop/$job -o json | jq -e .version; done | xargs; }
digest() { m job history shop/$1 -o json | jq -er '.[-1].spec.task.image | split("@")[1]'; }
cluster 1
teams shop
laptop $(login)
laptop buildah pull --quiet docker-archive:shared/box.tar
`

// badBuilds tries builds and pushes that must fail. They must not deploy a job or upload any data.
const badBuilds = `
refused 'no image builder; install Docker' on 9 env PATH=/mnt/bin mezzo job run shop
refused 'build shop/web: .buildah build. failed' laptop env TARGET=broken mezzo job run shop
grep 'COPY missing' refusal
printf 'services:\n  web:\n    platform: linux/s390x\n    build: {dockerfile_inline: FROM scratch}\n' >foreign.yaml
refused 'image is for linux/s390x, but the agents are' m job run foreign.yaml
laptop sh -c 'buildah commit --quiet $(buildah from --arch s390x scratch) foreign'
refused 'image is for linux/s390x, but the agents are' m image push foreign
refused 'buildah push. failed' m image push absent
m job plan shop | grep 'shop/web: new job'
echo "after bad input and a plan: $(m job status -o json | jq length) jobs, $(m image list -o json | jq .used) bytes"
`

// goodBuilds breaks the first image upload with a TCP reset after 5 MB, and resumes it. Then it changes the project.
const goodBuilds = `
on 9 nft -f - <<-END
table ip cut {
  chain out {
    type filter hook output priority 0
    tcp dport 5055 quota over 5 mbytes reject with tcp reset
  }
}
END
refused 'send the image shop/web' m job run shop
on 9 nft delete table ip cut
m job run shop >output
grep ^note output
echo "builds: $(grep -c ^building output); resumed: $(grep ^sent output)"
[ $(digest web) = $(digest worker) ]
echo "web has $(has web 'echo $COLOR $(busybox cat /code)'), other has $(has other 'busybox cat /inline || true')"

touch shop/app/code
m job run shop >output
echo "unchanged: versions $(versions), $(grep ^sent output | wc -l) sent"
echo two >shop/app/code
m job plan shop | grep 'shop/web: changes version 1'
m job run shop --build >output
echo "changed: versions $(versions), $(grep '^sent.*web' output)"
echo "worker has $(has worker 'busybox cat /code'), other has $(has other 'busybox cat /inline')"
`

// otherBuilders builds a job file with Podman and with Docker, and pushes the result under a name.
const otherBuilders = `
start_docker
laptop docker load --quiet --input shared/box.tar
printf 'FROM box\nARG TEXT\nENV TEXT=$TEXT\nCOPY code /\n' >shop/app/Dockerfile
batch() { printf 'job "%s" {\ntype = "batch"\ntask {\ncommand = "echo $TEXT $(busybox cat /code)"\n%b\n}\n}\n' "$@"; }
for builder in podman docker; do
	batch $builder "build {\ncontext = \"app\"\nargs = { TEXT = \"by-$builder\" }\n}" >shop/job.hcl
	m job run shop/job.hcl
	m job plan shop/job.hcl | grep "$builder: no changes"
	name=$(laptop mezzo image push localhost/mezzo/$builder tools/$builder:v1)
	batch pushed-$builder "image = \"$name\"" >pushed.hcl
	m job run pushed.hcl
	echo "built: $(m logs $builder); $name: $(m logs pushed-$builder)"
	batch inline-$builder 'build { dockerfile_inline = "FROM box\\nENV TEXT=inline\\nCOPY app/code /" }' >shop/job.hcl
	m job run shop/job.hcl
	echo "$builder: $(m logs inline-$builder)"
done
stop_docker
m image remove images.mezzo/shop/tools/podman:v1
echo "images:" $(m image list | awk '/^images.mezzo/ { print $1 }')
`

// TestBuilds builds images with the real Buildah, Podman and Docker.
func TestBuilds(t *testing.T) {
	cache, shared := buildersFolder(t), t.TempDir()
	const copyBase = "\ncp shared/box:latest.tar shared/box.tar" // Buildah can't read a path with a colon
	t.Log(lan.RunMachines(t, shared, dockerPrelude(t, cache)+copyBase+builderPrelude+builtProject+badBuilds+goodBuilds+otherBuilders,
		`^after bad input and a plan: 0 jobs, 0 bytes$`, `^note: agents pull the image of shop/other; to build it instead, pass --build$`,
		`^builds: 1; resumed: sent the image shop/web: [0-3](\.\d)? MiB$`, `^web has red one, other has .*No such file`,
		`^unchanged: versions 1 1 1, 0 sent$`, `^changed: versions 2 2 2, sent the image shop/web: \d KiB$`, `^worker has two, other has two$`,
		`^built: by-podman two; images\.mezzo/shop/tools/podman:v1: by-podman two$`,
		`^podman: inline two$`, `^docker: inline two$`,
		`^built: by-docker two; images\.mezzo/shop/tools/docker:v1: by-docker two$`, `^images: images\.mezzo/shop/tools/docker:v1$`))
}
