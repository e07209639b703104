package plugintest

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
)

// folderWith returns a new folder with two files, "file" and "sub/file", that both contain text.
func (p *ablePlugin) folderWith(text string) string {
	dir, err := filepath.EvalSymlinks(p.bench.dataDir())
	p.must("make a folder", errors.Join(err, os.Mkdir(filepath.Join(dir, "sub"), 0o700),
		os.WriteFile(filepath.Join(dir, "file"), []byte(text), 0o600), os.WriteFile(filepath.Join(dir, "sub", "file"), []byte(text), 0o600)))
	return dir
}

// inImage gives a container its own root filesystem, and mounts the machine's programs into it.
func (p *ablePlugin) inImage(c *launched) *launched {
	const sandbox = "/mnt/sandbox"
	plan, limits := c.request.GetPlan(), c.request.GetConfinement()
	plan.Rootfs = []*isolatorv1.Mount{{Type: "bind", Source: filepath.Join(p.folderWith(""), "sub"), Destination: "/", Options: []string{"rbind"}}}
	image := plan.GetRootfs()[0].GetSource()
	p.must("make an image", errors.Join(os.Mkdir(image+"/sub", 0o700), os.WriteFile(image+"/sub/file", []byte("image\n"), 0o600)))
	for _, folder := range []string{"/bin", "/lib", "/lib64", "/usr"} {
		if source, err := filepath.EvalSymlinks(folder); err == nil {
			plan.Mounts = append(plan.Mounts, &isolatorv1.Mount{Type: "bind", Source: source, Destination: folder, Options: []string{"rbind", "ro"}})
		}
	}
	plan.Mounts = append(plan.Mounts, &isolatorv1.Mount{Type: "bind", Source: c.sandbox, Destination: sandbox, Options: []string{"rbind"}})
	limits.Cwd, limits.SandboxAt = sandbox, sandbox
	return c
}

func checkTaskVolumes(p *ablePlugin) {
	p.needsRoot()
	c := p.inImage(p.plan(`cat data/file || echo missing; touch data/x || echo read-only; cat /sub/file; ` +
		`if [ -e secret ]; then wc -c <secret; stat -c %a secret; fi; exec sleep 1000`))
	shared, empty, want := p.folderWith("shared\n"), filepath.Join(p.folderWith(""), "empty"), "shared\nread-only\nimage\n"
	p.must("make a folder", os.Mkdir(empty, 0o700))
	at := c.request.GetConfinement().GetSandboxAt()
	c.request.Volumes = []*isolatorv1.TaskMount{
		{Mount: &isolatorv1.Mount{Type: "bind", Source: shared, Destination: at + "/data", Options: []string{"rbind", "ro"}}},
		{Mount: &isolatorv1.Mount{Type: "bind", Source: empty, Destination: "/sub", Options: []string{"rbind"}}, Fill: true},
	}
	secret := rand.Text()
	if p.can(isolator.CanKeepSecrets) {
		file := &isolatorv1.Mount{Type: isolator.SecretMount, Destination: at + "/secret", Options: []string{"ro"}}
		c.request.Volumes, want = append(c.request.Volumes, &isolatorv1.TaskMount{Mount: file, Content: []byte(secret)}), want+"26\n400\n"
	}
	p.prints(p.run(c), want)
	p.keeps(c, secret)
	checkHiddenInVolumes(p, shared)
}

// checkHiddenInVolumes launches a container with a volume whose "sub" folder is hidden. The launcher may refuse the launch.
func checkHiddenInVolumes(p *ablePlugin, shared string) {
	c := p.plan("ls data/sub; cat data/file")
	c.request.Confinement.HiddenInVolumes = []string{filepath.Join(shared, "sub")}
	c.request.Volumes = []*isolatorv1.TaskMount{{Mount: &isolatorv1.Mount{Type: "bind", Source: shared, Destination: c.sandbox + "/data", Options: []string{"rbind"}}}}
	ctx, cancel := p.bench.call()
	defer cancel()
	if _, err := p.launcher.Launch(ctx, c.request); status.Code(err) != codes.FailedPrecondition {
		p.prints(p.run(c), "shared\n")
	}
}

func checkChangeMount(p *ablePlugin) {
	p.needsRoot()
	const look = `echo "$(cat data/file 2>/dev/null || echo missing)"; ` // echo runs after cat closes the file, so the folder isn't busy
	c, source := p.run(p.plan("mkdir data; echo running; "+untilTouched("mount")+look+untilTouched("unmount")+look)), p.folderWith("mounted\n")
	want := "running\n"
	p.prints(c, want)
	for _, step := range [][2]string{{"mount", "mounted\n"}, {"unmount", "missing\n"}} {
		for range 2 {
			ctx, cancel := p.bench.call()
			_, err := p.runtime.ChangeMount(ctx, &isolatorv1.ChangeMountRequest{
				OperationId: rand.Text(), Container: c.Container, Source: source, Destination: "data", Remove: step[0] == "unmount",
			})
			cancel()
			p.must("ChangeMount", err)
		}
		p.touch(c, step[0])
		want += step[1]
		p.prints(c, want)
	}
}

func checkOpenNetwork(p *ablePlugin) {
	p.needsRoot()
	c := p.plan("cd /proc/sys/net/ipv4; cat ping_group_range ip_unprivileged_port_start; readlink /proc/self/ns/net | grep -cF \"$NETWORK\"", func(s *isolatorv1.Spec) {
		own, _ := os.Readlink("/proc/self/ns/net")
		s.Env = append(s.Env, "NETWORK="+own)
	})
	c.request.Plan.Namespaces = []*isolatorv1.Namespace{{Type: "network"}}
	p.create(c)
	ctx, cancel := p.bench.call()
	defer cancel()
	_, err := p.runtime.OpenNetwork(ctx, &isolatorv1.OpenNetworkRequest{Container: c.Container, Network: c.network(), LowPorts: true})
	p.must("OpenNetwork", err)
	p.start(c)
	p.prints(c, "0\t2147483647\n0\n0\n")
}

func checkUsers(p *ablePlugin) {
	p.needsRoot()
	const firstID = 1 << 30
	c := p.inImage(p.plan("echo $(cat /proc/self/uid_map); id -u"))
	ctx, cancel := p.bench.call()
	defer cancel()
	response, err := p.runtime.MapsIDs(ctx, &isolatorv1.MapsIDsRequest{Path: c.sandbox, FirstId: firstID})
	if p.must("MapsIDs", err); !response.GetMaps() {
		p.cleanup(c.Container)
		p.bench.skip("the file system of temporary folders has no ID-mapped mounts")
	}
	c.request.Confinement.Users = &isolatorv1.Users{FirstId: firstID, Images: filepath.Dir(c.request.GetPlan().GetRootfs()[0].GetSource())}
	p.prints(p.run(c), "0 1073741824 65536\n0\n")
}

func checkNoRoot(p *ablePlugin) {
	p.needsRoot()
	c := p.plan("grep -e CapEff -e CapBnd /proc/self/status")
	c.request.Confinement.NoRoot, c.request.Confinement.Capabilities = true, &isolatorv1.Capabilities{Bounding: []string{"CAP_CHOWN"}}
	p.prints(p.run(c), "CapEff:\t0000000000000000\nCapBnd:\t0000000000000001\n")
}

func checkPrivileged(p *ablePlugin) {
	p.needsRoot()
	for _, want := range []string{"closed\n", "open\n"} {
		c := p.inImage(p.plan(`grep -q " /proc/sys ro," /proc/self/mountinfo && echo closed || echo open`))
		c.request.Confinement.Privileged = want == "open\n"
		p.prints(p.run(c), want)
	}
}

func checkReadOnlyRoot(p *ablePlugin) {
	p.needsRoot()
	c := p.inImage(p.plan(`grep -q "^[^ ]* [^ ]* [^ ]* [^ ]* / ro," /proc/self/mountinfo && echo read-only && touch /sub/x /new/x x && echo others || echo no`))
	c.request.Confinement.ReadOnlyRoot, c.request.Confinement.ImageFolders = true, []string{"/sub", "/new"}
	p.prints(p.run(c), "read-only\nothers\n")
}

func checkPrivateFiles(p *ablePlugin) {
	p.needsRoot()
	name := rand.Text()
	p.bench.onEnd(func() { _ = os.Remove("/tmp/" + name) }) // the file lands here if the launcher ignores the request
	c := p.plan("touch /tmp/" + name + " && test -f $PWD/stdout && echo written; test -w /usr || echo read-only")
	limits := c.request.GetConfinement()
	limits.Temporary, limits.Kept, limits.ReadOnlyMachine = p.bench.dataDir(), []string{c.sandbox}, true
	p.prints(p.run(c), "written\nread-only\n")
	if found, _ := filepath.Glob(filepath.Join(limits.GetTemporary(), "*", name)); len(found) != 1 {
		p.must("find the container's file in its temporary folder", os.ErrNotExist)
	}
}

func checkMachinePID(p *ablePlugin) {
	p.needsRoot()
	own, _ := os.Readlink("/proc/self/ns/pid")
	line := `[ "$(readlink /proc/self/ns/pid)" = "` + own + `" ] && echo machine || echo own; `
	p.prints(p.run(p.plan(line)), "own\n")
	c := p.plan("sleep 1000 & " + line + "wait")
	c.request.Confinement.PidNamespace = isolator.MachinePID
	p.prints(p.run(c), "machine\n")
	var all []child
	for _, pid := range descendants(c.first.pid) {
		all = append(all, newChild(pid))
		p.bench.onEnd(all[len(all)-1].kill)
	}
	p.signal(c, sigKill)
	p.ends(c, p.begin(c), 0, sigKill)
	for _, below := range all {
		p.bench.eventually("the container's processes have ended with it", func() bool { return !below.running() })
	}
}
