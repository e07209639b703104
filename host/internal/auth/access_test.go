package auth

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/authorizerconv"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// oracle is an authorizer that answers by functions.
type oracle struct {
	authorize func(authorizer.Request) (authorizer.Answer, error)
	filter    func() (authorizer.FilterAnswer, error)
	revisions func(ctx context.Context, emit func(authorizer.Revision) error) error
}

func (o *oracle) Authorize(_ context.Context, r authorizer.Request) (authorizer.Answer, error) {
	return o.authorize(r)
}

func (o *oracle) Filter(context.Context, authorizer.FilterRequest) (authorizer.FilterAnswer, error) {
	return o.filter()
}

func (o *oracle) Revisions(ctx context.Context, _ authorizer.RevisionsRequest, emit func(authorizer.Revision) error) error {
	return o.revisions(ctx, emit)
}

func TestDecideAsksInBatches(t *testing.T) {
	t.Parallel()
	var sizes []int
	needsBatch := func() (authorizer.FilterAnswer, error) { return authorizer.FilterAnswer{NeedsBatch: true}, nil }
	c := NewControl(&oracle{filter: needsBatch, authorize: func(r authorizer.Request) (authorizer.Answer, error) {
		sizes = append(sizes, len(r.Objects))
		a := authorizer.Answer{Revision: "r7"}
		for _, o := range r.Objects {
			a.Decisions = append(a.Decisions, authorizer.Decision{Allowed: o.Fields["name"] != "bad", Reason: "because"})
		}
		return a, nil
	}})
	objects := make([]Object, 2500)
	for i := range objects {
		objects[i] = &Role{Name: "good"}
	}
	objects[2100] = &Role{Name: "bad"}
	v, err := c.Decide(t.Context(), Anonymous, authorizer.RegisterFramework, objects...)
	if i, reason := v.Denied(); err != nil || i != 2100 || reason != "because" || v.Revision != "r7" || !slices.Equal(sizes, []int{1000, 1000, 500}) {
		t.Errorf("%d %q %v, asked %v", i, reason, err, sizes)
	}
}

// A call with 100,000 tasks must not keep the authorizer busy with as many questions.
func TestManyObjectsNeedFewQuestions(t *testing.T) {
	t.Parallel()
	var asked int
	good := authorizer.Compare(authorizer.Eq, authorizer.Field("name"), authorizer.Const(authorizer.StringValue("good")))
	c := NewControl(&oracle{
		filter: func() (authorizer.FilterAnswer, error) {
			return authorizer.FilterAnswer{Predicate: good, Revision: "r7"}, nil
		},
		authorize: func(r authorizer.Request) (authorizer.Answer, error) {
			asked += len(r.Objects)
			denied := slices.Repeat([]authorizer.Decision{{Reason: "because"}}, len(r.Objects))
			return authorizer.Answer{Revision: "r7", Decisions: denied}, nil
		},
	})
	objects := make([]Object, 100_000)
	for i := range objects {
		objects[i] = &Role{Name: "good"}
	}
	if v, err := c.Decide(t.Context(), Anonymous, authorizer.RegisterFramework, objects...); err != nil || asked > 0 || v.Revision != "r7" {
		t.Errorf("got %v and %d questions about allowed objects, want none", err, asked)
	}
	objects[7] = &Role{Name: "bad"}
	v, err := c.Decide(t.Context(), Anonymous, authorizer.RegisterFramework, objects...)
	if i, reason := v.Denied(); err != nil || i != 7 || reason != "because" || asked != 1 || !v.Decisions[8].Allowed {
		t.Errorf("got object %d denied with reason %q, %v, after %d questions; want object 7 and one question", i, reason, err, asked)
	}
	for i := range objects {
		objects[i] = &Role{Name: "bad"}
	}
	v, err = c.Decide(t.Context(), Anonymous, authorizer.RegisterFramework, objects...)
	if err != nil || asked != 1+many || v.Decisions[many].Allowed || v.Decisions[len(objects)-1].Allowed {
		t.Errorf("got %v after %d questions, want all objects denied after %d", err, asked, 1+many)
	}
}

// However much one principal asks, the authorizer has room for the questions of others.
func TestNobodyKeepsTheAuthorizerBusy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		busy, most := 0, 0
		c := NewControl(&oracle{authorize: func(r authorizer.Request) (authorizer.Answer, error) {
			mu.Lock()
			busy++
			most = max(most, busy)
			mu.Unlock()
			if r.Subject.Principal == "loud" {
				time.Sleep(time.Second)
			}
			mu.Lock()
			busy--
			mu.Unlock()
			return authorizer.Answer{Revision: "r", Decisions: []authorizer.Decision{{Allowed: true}}}, nil
		}})
		for range 100 {
			go func() { _, _ = c.Check(t.Context(), Principal{Name: "loud"}, authorizer.ViewFlags, Cluster{}) }()
		}
		synctest.Wait()
		began := time.Now()
		if _, err := c.Check(t.Context(), Principal{Name: "quiet"}, authorizer.ViewFlags, Cluster{}); err != nil || time.Since(began) > 0 {
			t.Errorf("the question of somebody else took %s, %v", time.Since(began), err)
		}
		time.Sleep(time.Hour)
		mu.Lock()
		defer mu.Unlock()
		if most != maxAsking+1 {
			t.Errorf("the authorizer had %d questions at a time, want %d", most, maxAsking+1)
		}
	})
}

// Objects may be large: what labels somebody gives to a thing is not to keep others from seeing theirs.
func TestQuestionsAreBounded(t *testing.T) {
	t.Parallel()
	var sizes []int
	c := NewControl(&oracle{authorize: func(r authorizer.Request) (authorizer.Answer, error) {
		request, err := authorizerconv.RequestToProto(r)
		if n := proto.Size(request); err != nil || len(r.Objects) > 1 && n > 2*requestSize {
			t.Errorf("a question about %d objects has %d bytes (%v)", len(r.Objects), n, err)
		}
		sizes = append(sizes, len(r.Objects))
		return authorizer.Answer{Revision: "r", Decisions: slices.Repeat([]authorizer.Decision{{Allowed: true}}, len(r.Objects))}, nil
	}})
	large := &Framework{Labels: func() *mesos.Labels {
		return &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String("k"), Value: proto.String(strings.Repeat("v", 5<<20))}}}
	}}
	objects := []Object{large, &Framework{}, &Framework{}, large, large, &Framework{}}
	v, err := c.Decide(t.Context(), Anonymous, authorizer.ViewFramework, objects...)
	if err != nil || len(v.Decisions) != len(objects) || !slices.Equal(sizes, []int{1, 2, 1, 1, 1}) {
		t.Errorf("%d decisions, %v, asked about %v", len(v.Decisions), err, sizes)
	}
}

func TestFailsClosed(t *testing.T) {
	t.Parallel()
	down := errors.New("it has died")
	for name, o := range map[string]*oracle{
		"error": {
			authorize: func(authorizer.Request) (authorizer.Answer, error) { return authorizer.Answer{}, down },
			filter:    func() (authorizer.FilterAnswer, error) { return authorizer.FilterAnswer{}, down },
		},
		"too few decisions": {
			authorize: func(authorizer.Request) (authorizer.Answer, error) { return authorizer.Answer{}, nil },
			filter:    func() (authorizer.FilterAnswer, error) { return authorizer.FilterAnswer{NeedsBatch: true}, nil },
		},
	} {
		c := NewControl(o)
		var unavailable *UnavailableError
		if _, err := c.Check(t.Context(), Anonymous, authorizer.ViewFlags, Cluster{}); !errors.As(err, &unavailable) {
			t.Errorf("%s: %v", name, err)
		}
		v, err := c.View(t.Context(), Anonymous, authorizer.ViewRole)
		if name == "error" {
			if !errors.As(err, &unavailable) {
				t.Errorf("%s: %v", name, err)
			}
			continue
		}
		if v.Allows(t.Context(), &Role{Name: "x"}) || !errors.As(v.Err(), &unavailable) {
			t.Errorf("%s: allowed, %v", name, v.Err())
		}
		seen := slices.Collect(Select(t.Context(), v, slices.Values([]string{"a", "b"}), func(s string) Object { return &Role{Name: s} }))
		if len(seen) != 0 {
			t.Errorf("%s: %v are seen", name, seen)
		}
	}
}

func TestSelectInBatches(t *testing.T) {
	t.Parallel()
	c := NewControl(&oracle{
		filter: func() (authorizer.FilterAnswer, error) { return authorizer.FilterAnswer{NeedsBatch: true}, nil },
		authorize: func(r authorizer.Request) (authorizer.Answer, error) {
			a := authorizer.Answer{}
			for _, o := range r.Objects {
				a.Decisions = append(a.Decisions, authorizer.Decision{Allowed: strings.HasSuffix(o.Fields["name"].(string), "7")})
			}
			return a, nil
		},
	})
	v, err := c.View(t.Context(), Anonymous, authorizer.ViewRole)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for i := range 2345 {
		names = append(names, fmt.Sprint(i))
	}
	n := 0
	for name := range Select(t.Context(), v, slices.Values(names), func(s string) Object { return &Role{Name: s} }) {
		if n++; !strings.HasSuffix(name, "7") {
			t.Errorf("%s is seen", name)
		}
	}
	if n != 234 || v.Err() != nil {
		t.Errorf("%d are seen, %v", n, v.Err())
	}
}

// TestObjectsHaveTheDocumentedFields: what a policy is told to find is what there is.
func TestObjectsHaveTheDocumentedFields(t *testing.T) {
	t.Parallel()
	l := &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String("k"), Value: proto.String("1")}, {Key: proto.String("k"), Value: proto.String("2")}}}
	f := &Framework{ID: "i", Name: "n", User: "u", Principal: "p", Roles: []string{"r"}, Labels: func() *mesos.Labels { return l }}
	x := &Executor{Output: "stdout", ID: "i", Name: "n", User: "u", Agent: "a", Labels: l, Framework: f}
	options := &mesos.Parameters{Parameter: []*mesos.Parameter{{Key: proto.String("size"), Value: proto.String("1")}}}
	csi := &mesos.Volume_Source_CSIVolume_StaticProvisioning{
		VolumeId: proto.String("disk"), VolumeContext: map[string]string{"server": "s"},
		VolumeCapability: &mesos.Volume_Source_CSIVolume_VolumeCapability{AccessType: &mesos.Volume_Source_CSIVolume_VolumeCapability_Mount{
			Mount: &mesos.Volume_Source_CSIVolume_VolumeCapability_MountVolume{FsType: proto.String("ext4"), MountFlags: []string{"suid"}},
		}},
	}
	volumes := &mesos.ContainerInfo{Docker: &mesos.ContainerInfo_DockerInfo{Image: proto.String("redis:7"), Privileged: proto.Bool(true)}, Volumes: []*mesos.Volume{
		{Source: &mesos.Volume_Source{DockerVolume: &mesos.Volume_Source_DockerVolume{Driver: proto.String("nfs"), Name: proto.String("home"), DriverOptions: options}}},
		{Source: &mesos.Volume_Source{CsiVolume: &mesos.Volume_Source_CSIVolume{PluginName: proto.String("csi"), StaticProvisioning: csi}}},
		{HostPath: proto.String("/data/../srv/")},
		{Source: &mesos.Volume_Source{HostPath: &mesos.Volume_Source_HostPath{Path: proto.String("/data")}}},
	}, LinuxInfo: &mesos.LinuxInfo{
		BoundingCapabilities:  &mesos.CapabilityInfo{Capabilities: []mesos.CapabilityInfo_Capability{mesos.CapabilityInfo_KILL, mesos.CapabilityInfo_NET_RAW}},
		EffectiveCapabilities: &mesos.CapabilityInfo{Capabilities: []mesos.CapabilityInfo_Capability{mesos.CapabilityInfo_KILL}},
		Seccomp:               &mesos.SeccompInfo{Unconfined: proto.Bool(true)},
		IpcMode:               mesos.LinuxInfo_SHARE_PARENT.Enum(), SharePidNamespace: proto.Bool(true),
	}, RlimitInfo: &mesos.RLimitInfo{Rlimits: []*mesos.RLimitInfo_RLimit{{Type: mesos.RLimitInfo_RLimit_RLMT_MEMLOCK.Enum()}}}}
	volumes.NetworkInfos = []*mesos.NetworkInfo{{Name: new("calico"), Labels: l}}
	persistent := &mesos.Resource_DiskInfo{Persistence: &mesos.Resource_DiskInfo_Persistence{}}
	ports := &mesos.Resource{Name: new("ports"), Ranges: &mesos.Value_Ranges{Range: []*mesos.Value_Range{{Begin: new(uint64(1023)), End: new(uint64(2000))}}}}
	system, err := resource.ParseAttributes("os:linux;os_version:debian-12")
	if err != nil {
		t.Fatal(err)
	}
	objects := []Object{
		f, x, &Role{"n", "p", "u", "f"}, &Endpoint{"/p", "GET"}, Cluster{},
		&Task{ID: "i", Role: "r", State: "TASK_RUNNING", Agent: "a", AgentAttributes: system, Framework: f, Info: func() *mesos.TaskInfo {
			return &mesos.TaskInfo{Name: proto.String("n"), Labels: l, Container: volumes, Limits: map[string]*mesos.Value_Scalar{"mem": {Value: new(1.0)}}, Resources: []*mesos.Resource{{Name: proto.String("gpus")}, {Name: proto.String("mem")}}, Executor: &mesos.ExecutorInfo{
				Resources: []*mesos.Resource{{Name: proto.String("mem"), Disk: persistent}, ports}, ExecutorId: &mesos.ExecutorID{Value: proto.String("x")}, Command: &mesos.CommandInfo{User: proto.String("eu")},
				Container: &mesos.ContainerInfo{Type: mesos.ContainerInfo_DOCKER.Enum(), Docker: volumes.GetDocker()},
			}}
		}},
		&Container{Name: "p.c", User: "u", Owner: "o", Executor: x, ForwardedPort: 80, TemplateUpdate: true},
	}
	for _, o := range objects {
		info, ok := authorizer.KindByName(o.Kind())
		if !ok {
			t.Fatalf("%s is no kind", o.Kind())
		}
		got := fieldMap(o)
		if task, ok := o.(*Task); ok { // only a launch has user_scope, and it has no state
			launch := *task
			launch.State, launch.Group = "", map[string]float64{"cpus": 1}
			maps.Copy(got, fieldMap(&launch))
		}
		for _, field := range info.Fields {
			if _, ok := got[field.Name]; !ok {
				t.Errorf("%s has no %s", o.Kind(), field.Name)
			}
			delete(got, field.Name)
		}
		if len(got) != 0 {
			t.Errorf("%s has fields that are not documented: %v", o.Kind(), got)
		}
	}
	task := objects[5]
	if got := task.Field("user").Text(); got != "eu" {
		t.Errorf("user %q", got)
	}
	if got := task.Field("volumes").Items(); got == nil || got.Len() != 2 || got.At(0).Text() != "nfs/home" || got.At(1).Text() != "csi/disk" {
		t.Errorf("volumes %q", got)
	}
	for i, want := range []string{"size=1", "server=s", "mount_flags=suid", "fs_type=ext4"} {
		if got := task.Field("volume_options").Items(); got == nil || got.Len() != 4 || got.At(i).Text() != want {
			t.Errorf("volume options %q", got)
		}
	}
	if got := task.Field("host_paths").Items(); got == nil || got.Len() != 2 || got.At(0).Text() != "/srv" || got.At(1).Text() != "/data" {
		t.Errorf("host paths %q", got)
	}
	if got := task.Field("resources").Items(); got == nil || got.Len() != 3 || got.At(0).Text() != "gpus" || got.At(1).Text() != "mem" {
		t.Errorf("resources %q", got)
	}
	if got := task.Field("low_ports").Items(); got == nil || got.Len() != 1 || got.At(0).Text() != "1023" {
		t.Errorf("low ports %q", got)
	}
	if got := task.Field("capabilities").Items(); got == nil || got.Len() != 2 || got.At(1).Text() != "CAP_NET_RAW" {
		t.Errorf("capabilities %q", got)
	}
	if got := task.Field("seccomp_profile").Text(); got != "unconfined" {
		t.Errorf("seccomp profile %q", got)
	}
	if got := task.Field("privileges").Items(); got == nil || got.Len() != 3 || got.At(0).Text() != "privileged" {
		t.Errorf("privileges %q", got)
	}
	if got := task.Field("images").Items(); got == nil || got.Len() != 1 || got.At(0).Text() != "redis:7" {
		t.Errorf("images %q", got)
	}
	if got := task.Field("labels").Fields().Field("k").Text(); got != "2" {
		t.Errorf("of a key given twice %q counts", got)
	}
}

// What is not UTF-8 becomes text before anybody looks at it: it fits into no question, and a single object that does
// not would refuse all that are asked about with it.
func TestObjectsAreText(t *testing.T) {
	t.Parallel()
	const bad, good = "a\xff", "a\uFFFD"
	l := &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String(bad), Value: proto.String(bad)}}}
	f := &Framework{ID: bad, Name: bad, User: bad, Principal: bad, Roles: []string{"r", bad}, Labels: func() *mesos.Labels { return l }}
	x := &Executor{ID: bad, Name: bad, User: bad, Agent: bad, Labels: l, Framework: f}
	for _, o := range []Object{
		f, x, &Role{bad, bad, bad, bad}, &Endpoint{bad, bad}, &Container{Name: bad, Executor: x},
		&Task{ID: bad, Role: bad, State: bad, Agent: bad, Framework: f, Info: func() *mesos.TaskInfo {
			return &mesos.TaskInfo{Name: proto.String(bad), Labels: l, Command: &mesos.CommandInfo{User: proto.String(bad)}}
		}},
	} {
		fields := fieldMap(o)
		request, err := authorizerconv.RequestToProto(authorizer.Request{Objects: []authorizer.Object{{Kind: o.Kind(), Fields: fields}}})
		if err == nil {
			_, err = proto.Marshal(request)
		}
		if err != nil {
			t.Errorf("%s: %v", o.Kind(), err)
		}
		if name := o.Field("name"); name.Present() && name.Text() != good {
			t.Errorf("%s is named %q", o.Kind(), name.Text())
		}
		if labels := o.Field("labels"); labels.Present() && labels.Fields().Field(good).Text() != good {
			t.Errorf("%s has the labels %v", o.Kind(), labels.Any())
		}
	}
	if got := f.Field("roles").Any(); !reflect.DeepEqual(got, []any{"r", good}) {
		t.Errorf("roles %q", got)
	}
}

// TestVendorsAreToldOfAllActions: the table of docs/reference/wire.md is that of the SDK.
func TestVendorsAreToldOfAllActions(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/reference/wire.md")
	if err != nil {
		t.Fatal(err)
	}
	quoted := func(names []string) string {
		for i, name := range names {
			names[i] = "`" + name + "`"
		}
		return strings.Join(names, ", ")
	}
	for _, kind := range authorizer.Kinds() {
		var fields, actions []string
		for _, f := range kind.Fields {
			fields = append(fields, f.Name)
		}
		for _, a := range authorizer.Actions() {
			if a.Object == kind.Kind {
				actions = append(actions, string(a.Action))
			}
		}
		if row := fmt.Sprintf("| `%s` | %s | %s |\n", kind.Kind, quoted(fields), quoted(actions)); !strings.Contains(string(page), row) {
			t.Errorf("the page lacks the row\n%s", row)
		}
	}
}

func BenchmarkFilter100000(b *testing.B) {
	p := authorizer.Compare(authorizer.Eq, authorizer.Field("framework", "principal"), authorizer.Const(authorizer.StringValue("alice")))
	v := &View{predicate: &p}
	f := &Framework{Principal: "alice"}
	all := make([]int, 100_000)
	for b.Loop() {
		n := 0
		for range Select(b.Context(), v, slices.Values(all), func(int) Object { return &Task{ID: "t", Framework: f} }) {
			n++
		}
		if n != len(all) {
			b.Fatal(n)
		}
	}
}

// Policies see the last label with a key, and a million labels don't take minutes.
func TestManyLabels(t *testing.T) {
	t.Parallel()
	all := &mesos.Labels{}
	for i := range 400_000 {
		all.Labels = append(all.Labels, &mesos.Label{Key: proto.String(strconv.Itoa(i / 2)), Value: proto.String(strconv.Itoa(i))})
	}
	seen := 0
	labels(all).Fields().Each(func(name string, v authorizer.Value) bool {
		if n, _ := strconv.Atoi(name); v.Text() != strconv.Itoa(2*n+1) {
			t.Fatalf("%s is %s", name, v.Text())
		}
		seen++
		return true
	})
	if seen != 200_000 {
		t.Errorf("%d labels", seen)
	}
}
