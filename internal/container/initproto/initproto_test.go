package initproto

import (
	"bytes"
	"hash/crc32"
	"os"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// drawPlan returns a random plan.
func drawPlan(t *rapid.T) *Plan {
	texts := rapid.SliceOfN(rapid.StringN(0, 20, 40), 0, 5)
	list := func(label string) []string {
		if l := texts.Draw(t, label); len(l) > 0 {
			return l
		}
		return nil
	}
	text := func(label string) string { return rapid.StringN(0, 20, 40).Draw(t, label) }
	number := func(label string) uint64 { return rapid.Uint64().Draw(t, label) }
	p := &Plan{
		Path: text("path"), Args: list("args"), Env: list("env"), Dir: text("dir"),
		SwitchUser: rapid.Bool().Draw(t, "switch"), UID: rapid.Uint32().Draw(t, "uid"), GID: rapid.Uint32().Draw(t, "gid"),
		Namespaces: rapid.Bool().Draw(t, "namespaces"), Sandboxes: text("sandboxes"), Hidden: []string{text("hidden")}, Hostname: text("hostname"),
		Temporary: text("temporary"), Kept: []string{text("kept")}, ReadOnlyMachine: rapid.Bool().Draw(t, "read-only"),
		NoUserNamespaces: rapid.Bool().Draw(t, "no users"),

		NoNewPrivs: rapid.Bool().Draw(t, "nnp"), Seccomp: text("seccomp"), SharedPID: rapid.Bool().Draw(t, "pid"), SharedIPC: rapid.Bool().Draw(t, "ipc"), ShmSize: number("shm"),
		JoinFiles: list("join"),
	}
	for range rapid.IntRange(0, 3).Draw(t, "n") {
		p.Groups = append(p.Groups, rapid.Uint32().Draw(t, "group"))
		p.Mounts = append(p.Mounts, Mount{
			text("source"), text("target"), text("type"), text("data"), number("flags"), rapid.Bool().Draw(t, "unmapped"), rapid.Bool().Draw(t, "fill"),
			rapid.Uint32Max(0o777).Draw(t, "mode"), []uint32{rapid.Uint32().Draw(t, "uid"), rapid.Uint32().Draw(t, "gid")},
			rapid.Bool().Draw(t, "sync"),
		})
		p.Rlimits = append(p.Rlimits, Rlimit{rapid.Uint32().Draw(t, "limit"), number("soft"), number("hard")})
		p.JoinNamespaces = append(p.JoinNamespaces, Namespace{text("ns"), number("flag")})
		p.Prestart = append(p.Prestart, Hook{text("program"), list("arguments"), list("environment"), text("state")})
	}
	if rapid.Bool().Draw(t, "capabilities") {
		p.Capabilities = &Capabilities{number("b"), number("e"), number("i"), number("p"), number("a"), rapid.Bool().Draw(t, "no root")}
	}
	if rapid.Bool().Draw(t, "root") {
		p.Root = &Root{Mounts: p.Mounts, At: text("at"), Sandbox: text("sandbox"), Dir: text("work"), Volumes: list("volumes"), Trusted: rapid.Bool().Draw(t, "trusted"), Start: p.Prestart, Privileged: rapid.Bool().Draw(t, "privileged"), ReadOnly: rapid.Bool().Draw(t, "read-only")}
		p.Users = &Users{rapid.Uint32().Draw(t, "first"), text("mapping"), text("existing"), text("images"), rapid.Bool().Draw(t, "confined"), rapid.Bool().Draw(t, "no set-ID")}
		p.Probes = p.Prestart
		p.Root.Devices = []Device{{text("device"), rapid.Uint32().Draw(t, "mode"), number("device number"), 3, 4}}
	}
	flag := func(label string) bool { return rapid.Bool().Draw(t, label) }
	p.Nesting = Nesting{flag("idle"), flag("visit"), text("cgroup"), text("note"), text("parent"), text("mounts")}
	p.Streams = Streams{flag("stdin"), flag("terminal"), 24, 80, Rotation{number("size"), 3}}
	return p
}

func TestPlanRoundTrip(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		p := drawPlan(t)
		b := AppendPlan([]byte("before"), p)[len("before"):]
		n, err := ParseHeader(b[:HeaderLen])
		if err != nil || n != len(b)-HeaderLen {
			t.Fatalf("header: %d, %v; there are %d bytes", n, err, len(b)-HeaderLen)
		}
		got, err := ParsePlan(b[HeaderLen:])
		if err != nil || !reflect.DeepEqual(got, p) {
			t.Fatalf("got %+v, %v; want %+v", got, err, p)
		}
		if _, err := ParsePlan(b[HeaderLen : len(b)-1]); err == nil {
			t.Fatal("a plan that is cut off is taken")
		}
		if _, err := ParsePlan(append(b[HeaderLen:], 0)); err == nil {
			t.Fatal("a plan with something after it is taken")
		}
	})
}

// TestEveryFieldIsEncoded checks that changing any field of a plan changes its encoding.
func TestEveryFieldIsEncoded(t *testing.T) {
	t.Parallel()
	empty := AppendPlan(nil, &Plan{})
	for _, f := range reflect.VisibleFields(reflect.TypeFor[Plan]()) {
		p := &Plan{}
		field := reflect.ValueOf(p).Elem().FieldByIndex(f.Index)
		if field.Kind() == reflect.Struct {
			field = field.Field(0)
		}
		switch field.Kind() {
		case reflect.String:
			field.SetString("x")
		case reflect.Bool:
			field.SetBool(true)
		case reflect.Uint32, reflect.Uint64:
			field.SetUint(7)
		case reflect.Slice:
			field.Set(reflect.MakeSlice(field.Type(), 1, 1))
		case reflect.Pointer:
			field.Set(reflect.New(field.Type().Elem()))
		default:
			t.Fatalf("a field of kind %v", field.Kind())
		}
		if bytes.Equal(AppendPlan(nil, p), empty) {
			t.Errorf("%s is not encoded", f.Name)
		}
	}
}

func TestHeader(t *testing.T) {
	t.Parallel()
	good := AppendPlan(nil, &Plan{})[:HeaderLen]
	for name, change := range map[string]func([]byte){
		"magic":  func(b []byte) { b[0] = 'X' },
		"length": func(b []byte) { b[8] = 0xff },
	} {
		b := bytes.Clone(good)
		change(b)
		if _, err := ParseHeader(b); err == nil {
			t.Errorf("accepted a plan with another %s", name)
		}
	}
	b := bytes.Clone(good)
	b[4], b[5] = 0x30, 0x39
	if _, err := ParseHeader(b); err == nil || !strings.Contains(err.Error(), "version 12345") || !strings.Contains(err.Error(), "version 1") {
		t.Errorf("another version: %v", err)
	}
	if _, err := ParseHeader(nil); err == nil {
		t.Error("no header is taken")
	}
}

// withVersion returns a record with another version.
func withVersion(record []byte, version byte) []byte {
	b := bytes.Clone(record)
	b[2] = version
	putUint32(b[12:], crc32.ChecksumIEEE(b[:12]))
	return b
}

func TestStatus(t *testing.T) {
	t.Parallel()
	released := AppendRecord(nil, Released, 0)
	spawned := AppendRecord(nil, Spawned, 4711)
	exited := AppendRecord(nil, Exited, 5<<8)
	damaged := bytes.Clone(exited)
	damaged[9] ^= 1
	for name, c := range map[string]struct {
		file []byte
		want Status
	}{
		"empty":              {nil, Status{}},
		"released":           {released, Status{Released: true}},
		"all":                {bytes.Join([][]byte{released, spawned, exited}, nil), Status{Released: true, Pid: 4711, Exited: true, WaitStatus: 5 << 8}},
		"not started":        {bytes.Join([][]byte{released, exited}, nil), Status{Released: true, Exited: true, WaitStatus: 5 << 8}},
		"cut off":            {append(bytes.Clone(released), exited[:15]...), Status{Released: true}},
		"damaged":            {append(bytes.Clone(released), damaged...), Status{Released: true}},
		"not ours":           {[]byte("something that is long enough"), Status{}},
		"of a newer release": {append(bytes.Clone(released), withVersion(exited, 99)...), Status{Released: true, Newer: true}},
		"of an older release": {
			append(withVersion(released, 0), withVersion(exited, 0)...), Status{Released: true, Exited: true, WaitStatus: 5 << 8},
		},
	} {
		if got := ParseStatus(c.file); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
	if n := len(released); n != RecordLen {
		t.Errorf("a record has %d bytes", n)
	}
}

func FuzzParsePlan(f *testing.F) {
	f.Add(AppendPlan(nil, &Plan{Path: "/bin/true", Args: []string{"true"}, Groups: []uint32{1}})[HeaderLen:])
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01})
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := ParsePlan(b)
		if err != nil {
			return
		}
		again, err := ParsePlan(AppendPlan(nil, p)[HeaderLen:])
		if err != nil || !reflect.DeepEqual(p, again) {
			t.Errorf("%+v became %+v, %v", p, again, err)
		}
	})
}

// Every release can read the first release's status files, because containers keep running when the agent is upgraded.
func TestStatusOfFirstRelease(t *testing.T) {
	t.Parallel()
	b, err := os.ReadFile("testdata/status-v1")
	if err != nil {
		t.Fatal(err)
	}
	if got, want := ParseStatus(b), (Status{Released: true, Pid: 8, Exited: true, WaitStatus: 4 << 8}); got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}
