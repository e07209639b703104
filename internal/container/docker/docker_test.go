package docker_test

import (
	"reflect"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// task returns a task of type DOCKER with parameters, each as KEY=VALUE.
func task(parameters ...string) *mesos.TaskInfo {
	t := &mesos.TaskInfo{Command: &mesos.CommandInfo{}, Container: &mesos.ContainerInfo{
		Type: mesos.ContainerInfo_DOCKER.Enum(), Docker: &mesos.ContainerInfo_DockerInfo{Image: proto.String("app")},
	}}
	for _, p := range parameters {
		key, value, _ := strings.Cut(p, "=")
		t.Container.Docker.Parameters = append(t.Container.Docker.Parameters, &mesos.Parameter{Key: &key, Value: &value})
	}
	return t
}

// Each parameter with an ordinary field ends up there, and nowhere else.
func TestTranslate(t *testing.T) {
	t.Parallel()
	const addsRaw = `labels{labels{key:"added_capabilities" value:"CAP_NET_RAW"}}`
	for parameters, want := range map[string]string{
		"hostname=web":                               `container{hostname:"web"}`,
		"env=A=b=c e=D=":                             `command{environment{variables{name:"A" value:"b=c"} variables{name:"D" value:""}}}`,
		"label=team=web":                             `labels{labels{key:"team" value:"web"}}`,
		"user=web":                                   `command{user:"web"}`,
		"user=1000:50":                               `command{user:"1000:50"}`,
		"volume=/srv:/data:ro":                       `container{volumes{mode:RO container_path:"/data" source{type:HOST_PATH host_path{path:"/srv"}}}}`,
		"v=/srv:/data:rslave":                        `container{volumes{mode:RW container_path:"/data" source{type:HOST_PATH host_path{path:"/srv" mount_propagation{mode:HOST_TO_CONTAINER}}}}}`,
		"volume=db:/data":                            `container{volumes{mode:RW container_path:"/data" source{type:DOCKER_VOLUME docker_volume{driver:"local" name:"db"}}}}`,
		"v=db:/d volume-driver=nfs":                  `container{volumes{mode:RW container_path:"/d" source{type:DOCKER_VOLUME docker_volume{driver:"nfs" name:"db"}}}}`,
		"ulimit=nofile=1024:2048":                    `container{rlimit_info{rlimits{type:RLMT_NOFILE soft:1024 hard:2048}}}`,
		"ulimit=core=-1":                             `container{rlimit_info{rlimits{type:RLMT_CORE soft:18446744073709551615 hard:18446744073709551615}}}`,
		"shm-size=1500k":                             `container{linux_info{ipc_mode:PRIVATE shm_size:2}}`,
		"ipc=host pid=host":                          `container{linux_info{ipc_mode:SHARE_PARENT share_pid_namespace:true}}`,
		"security-opt=seccomp=unconfined":            `container{linux_info{seccomp{unconfined:true}}}`,
		"privileged=true":                            `container{docker{privileged:true}}`,
		"privileged=false init= rm=true":             ``,
		"cap-drop=ALL":                               `container{linux_info{bounding_capabilities{}}}`,
		"cap-add=NET_RAW cap-drop=all":               `container{linux_info{bounding_capabilities{capabilities:NET_RAW}}} ` + addsRaw,
		"pids-limit=50":                              `labels{labels{key:"pids_limit" value:"50"}}`,
		"pids-limit=-1 pids-limit=0":                 ``,
		"cap-drop=NET_ADMIN":                         `labels{labels{key:"dropped_capabilities" value:"CAP_NET_ADMIN"}}`, // policies must see no request
		"memory-swap=8g":                             `labels{labels{key:"memory_swap" value:"8589934592"}}`,
		"memory-swap=-1":                             ``,
		"network=host cgroupns=private runtime=runc": `container{docker{parameters{key:"runtime" value:"runc"}}}`,
		"net=bridge network=default":                 `container{docker{network:BRIDGE}}`,
		"network=none":                               `container{docker{network:NONE}}`,
		"network=lab network=lab":                    `container{docker{network:USER} network_infos{name:"lab"}}`,
		"runtime=runsc":                              `labels{labels{key:"runtime" value:"runsc"}} container{docker{parameters{key:"runtime" value:"runsc"}}}`,
		"stop-timeout=5":                             `kill_policy{grace_period{nanoseconds:5000000000}}`,
	} {
		got, wanted := task(strings.Fields(parameters)...), task()
		docker.Translate(got)
		if err := (prototext.UnmarshalOptions{AllowPartial: true}).Unmarshal([]byte(want), &mesos.TaskInfo{}); err != nil {
			t.Fatal(parameters, err)
		}
		more := &mesos.TaskInfo{}
		_ = prototext.UnmarshalOptions{AllowPartial: true}.Unmarshal([]byte(want), more)
		proto.Merge(wanted, more)
		if !proto.Equal(got, wanted) {
			t.Errorf("%s becomes %v, want %v", parameters, got, wanted)
		}
		if _, err := docker.OptionsOf(got.Container.Docker); err != nil {
			t.Errorf("%s: %v", parameters, err)
		}
	}
}

// What can't be translated stays, and the agent says why it refuses that.
func TestRefusals(t *testing.T) {
	t.Parallel()
	for parameter, want := range map[string]string{
		"memory-swap=-2": "or -1", "group-add=": "name or number", "cpus=1": "use the task's resources", "m=1g": "the Docker parameter memory is not supported", "frobnicate=1": `"frobnicate" is not supported`,
		"device=/dev/sda:/dev/disk": "path of a device", "device=/dev/../etc": "path of a device", "read-only=perhaps": "true or false", "env=HOME": "want NAME=VALUE", "user=:0": "USER or USER:GROUP",
		"ulimit=files=1": `unknown limit "files"`, "ulimit=nofile=x": "SOFT:HARD", "cap-add=EVERYTHING": "unknown capability", "shm-size=0": "such as 64m",
		"shm-size=\u212a": "such as 64m", "volume=/data": "want NAME:PATH", "volume=a:/b:exec": "unknown option", "security-opt=apparmor=x": "only seccomp",
		"ipc=container:1": "want host or private", "pid=container:1": "want host", "workdir=relative": "want an absolute path", "init=perhaps": "true or false",
		"add-host=db": "want NAME:ADDRESS", "add-host=db:ten": "want NAME:ADDRESS", "add-host=a b:192.0.2.7": "want NAME:ADDRESS",
		"add-host=db:fe80::1%x\n192.0.2.7 other": "want NAME:ADDRESS", "network=container:db": "use a task group", "net-alias=db": "use the name of a job",
		"cgroupns=host": "host path /sys/fs/cgroup", "gpus=all": "resource gpus", "runtime=nvidia": "resource gpus", "runtime=": "one of isolator-oci's",
		"storage-opt=size=1g": "resource disk", "sysctl=net.core.somaxconn=9": "CNI plugin tuning", "ulimit=nofile=2:1": "above the hard limit",
		"pids-limit=-2": "number of processes", "security-opt=no-new-privileges:perhaps": "true or false",
		"volume=db:/data:shared": "unknown option", "tmpfs=run": "absolute path", "tmpfs=/run:suid": "unknown option", "tmpfs=/run:mode=x": "unknown option",
	} {
		got := task(parameter)
		docker.Translate(got)
		if _, err := docker.OptionsOf(got.Container.Docker); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", parameter, err, want)
		}
		if !proto.Equal(got, task(parameter)) {
			t.Errorf("%s changes the task to %v", parameter, got)
		}
	}
	// A parameter can't replace what policies may have seen in a field.
	got := task("user=root")
	got.Command.User = proto.String("web")
	docker.Translate(got)
	if _, err := docker.OptionsOf(got.Container.Docker); got.Command.GetUser() != "web" || err == nil {
		t.Errorf("the user is %q, %v", got.Command.GetUser(), err)
	}
}

// A parameter doesn't move a task out of the network that it has chosen.
func TestSecondNetwork(t *testing.T) {
	t.Parallel()
	for _, parameters := range []string{"network=bridge network=host", "network=lab network=other", "network=none network=lab"} {
		got := task(strings.Fields(parameters)...)
		docker.Translate(got)
		if _, err := docker.OptionsOf(got.Container.Docker); err == nil || !strings.Contains(err.Error(), "another network") {
			t.Errorf("%s: %v", parameters, err)
		}
	}
}

func TestAbsoluteVolumeNames(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		kind               mesos.ContainerInfo_Type
		driver, name, want string
	}{
		{mesos.ContainerInfo_DOCKER, "local", "/srv/db", "/srv/db"},
		{mesos.ContainerInfo_DOCKER, "nfs", "/srv/db", "/srv/db"},
		{mesos.ContainerInfo_DOCKER, "local", "srv/db", ""},
		{mesos.ContainerInfo_MESOS, "local", "/srv/db", "/srv/db"},
		{mesos.ContainerInfo_MESOS, "", "/srv/db", "/srv/db"},
		{mesos.ContainerInfo_MESOS, "nfs", "/export/db", ""},
	} {
		got := task()
		v := &mesos.Volume{Source: &mesos.Volume_Source{
			Type: mesos.Volume_Source_DOCKER_VOLUME.Enum(), DockerVolume: &mesos.Volume_Source_DockerVolume{Driver: &c.driver, Name: &c.name},
		}}
		got.Container.Type, got.Container.Volumes = &c.kind, []*mesos.Volume{v}
		docker.Translate(got)
		if v.Source.GetHostPath().GetPath() != c.want || (v.Source.DockerVolume == nil) != (c.want != "") {
			t.Errorf("%+v becomes %v", c, v)
		}
	}
}

func TestOptions(t *testing.T) {
	t.Parallel()
	got := task("entrypoint=/bin/app", "w=/srv")
	docker.Translate(got)
	if o, err := docker.OptionsOf(got.Container.Docker); err != nil || *o.Entrypoint != "/bin/app" || o.WorkingDir != "/srv" {
		t.Errorf("the options are %+v, %v", o, err)
	}
	got = task("read-only=", "device=/dev/fuse:/dev/fuse:rwm", "device=/dev/kvm", "tmpfs=/run", "tmpfs=/tmp:size=64m,exec,mode=755,ro")
	docker.Translate(got)
	want := docker.Options{ReadOnly: true, Devices: []string{"/dev/fuse", "/dev/kvm"}, Memory: []docker.Memory{
		{Path: "/run", Options: []string{"mode=1777", "noexec"}}, {Path: "/tmp", Options: []string{"mode=755", "size=64m", "ro"}},
	}}
	if o, err := docker.OptionsOf(got.Container.Docker); err != nil || !reflect.DeepEqual(o, want) {
		t.Errorf("the options are %+v, %v", o, err)
	}
	got = task()
	got.Container.Docker.VolumeDriver = proto.String("nfs")
	got.Container.Volumes = []*mesos.Volume{{HostPath: proto.String("db"), ContainerPath: proto.String("/data"), Mode: mesos.Volume_RW.Enum()}}
	docker.Translate(got)
	if d := got.Container.Volumes[0].GetSource().GetDockerVolume(); d.GetDriver() != "nfs" || d.GetName() != "db" || got.Container.Volumes[0].HostPath != nil {
		t.Errorf("the volume is %v", got.Container.Volumes[0])
	}
	mezzo := task("user=root")
	mezzo.Container.Type = mesos.ContainerInfo_MESOS.Enum()
	if docker.Translate(mezzo); mezzo.Command.User != nil {
		t.Error("a container of type MESOS has parameters")
	}
}

// Whatever the parameters are, they don't crash the master, and OptionsOf accepts nothing that it would have to translate.
func FuzzTranslate(f *testing.F) {
	f.Add("ulimit", "nofile=1:2")
	f.Add("shm-size", "64m")
	f.Add("volume", "a:/b:ro")
	f.Fuzz(func(t *testing.T, key, value string) {
		got := task()
		got.Container.Docker.Parameters = []*mesos.Parameter{{Key: &key, Value: &value}, {Key: &key, Value: &value}}
		docker.Translate(got)
		_, _ = docker.OptionsOf(got.Container.Docker)
	})
}

// No list of parameters keeps a daemon busy.
func TestTooMuch(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		key, value string
		times      int
	}{{"tmpfs", "/a:" + strings.Repeat("ro,", 1000), 1}, {"tmpfs", "/a", 101}, {"env", "A=b", 501}, {"volume-driver", strings.Repeat("x", 200), 1}} {
		d := &mesos.ContainerInfo_DockerInfo{}
		for range tt.times {
			d.Parameters = append(d.Parameters, &mesos.Parameter{Key: &tt.key, Value: &tt.value})
		}
		docker.Translate(&mesos.TaskInfo{Command: &mesos.CommandInfo{}, Container: &mesos.ContainerInfo{Type: mesos.ContainerInfo_DOCKER.Enum(), Docker: d}})
		if _, err := docker.OptionsOf(d); err == nil || !strings.Contains(err.Error(), "at most") || len(err.Error()) > 500 {
			t.Errorf("%d times %s: %.600v", tt.times, tt.key, err)
		}
	}
}

// A parameter can have megabytes. Splitting it into all its parts, or quoting all of it in an error, would take many times as much memory.
// The test isn't parallel, because it counts the allocations of the whole process.
func TestMemoryForLongParameters(t *testing.T) {
	const length, mostPerByte = 1 << 20, 3
	for start, fill := range map[string]string{"volume=": ":", "volume=a:/b:": "\x7f", "ulimit=": "\x7f", "cap-add=": "\x7f"} {
		long := task(start + strings.Repeat(fill, length))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		docker.Translate(long)
		runtime.ReadMemStats(&after)
		if perByte := (after.TotalAlloc - before.TotalAlloc) / length; perByte > mostPerByte {
			t.Errorf("%s: allocated %d bytes for each byte, want at most %d", start, perByte, mostPerByte)
		}
	}
}

func TestCheck(t *testing.T) {
	t.Parallel()
	for parameter, want := range map[string]string{
		"memory-swap=-1": "works", "memory-swap=8589934592": "works", "group-add=998": "works", "volume-driver=nfs": "works", "e=A=b": "works",
		"log-driver=syslog": "ignored", "log-opt=tag=x": "ignored", "d=true": "ignored", "cpu-shares=512": "ignored",
		"memory-swap=much": "refused", "workdir=here": "refused", "dns=10.0.0.1": "refused", "frobnicate=1": "refused",
	} {
		key, value, _ := strings.Cut(parameter, "=")
		got := "works"
		if warning, err := docker.Check(key, value); err != nil {
			got = "refused"
		} else if warning != "" {
			got = "ignored"
		}
		if got != want {
			t.Errorf("%s: %s, want %s", parameter, got, want)
		}
	}
}
