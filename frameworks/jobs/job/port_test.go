package job_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func TestChecksNeedNoPublishedPort(t *testing.T) {
	t.Parallel()
	for name, s := range map[string]job.Spec{
		"a number": {Task: job.Task{Health: []job.Check{{Port: "8080", Path: "/"}}}},
		"a route":  {Task: job.Task{Health: []job.Check{{Path: "/"}}}, Routes: []job.Route{{Host: "shop.test", Port: "8080"}}},
	} {
		s.Name, s.Task.Image = "web", "web"
		if err := s.Normalize(); err != nil || s.Task.Health[0].Number != 8080 || len(s.Task.Ports) > 0 {
			t.Fatalf("%s: got %+v, %v", name, s.Task, err)
		}
		again := s
		if err := again.Normalize(); err != nil || !reflect.DeepEqual(again, s) {
			t.Errorf("%s: normalizing again gives %+v, %v", name, again, err)
		}
	}
}

func TestInvalidPublishing(t *testing.T) {
	t.Parallel()
	private := job.Port{Name: "a", Private: true, Listen: 80}
	for want, task := range map[string]job.Task{
		"needs its number":       {Ports: []job.Port{{Name: "a", Private: true}}},
		"can't have static":      {Ports: []job.Port{{Name: "a", Private: true, Listen: 80, Static: 80}}},
		"can use a private port": {Ports: []job.Port{private}, Health: []job.Check{{}, {}}},
		"other than loopback":    {Ports: []job.Port{{Name: "a", HostIP: "127.0.0.1"}}},
		`not "x"`:                {Ports: []job.Port{{Name: "a", HostIP: "192.0.2.1,x"}}},
		"remove networks":        {Ports: []job.Port{{Name: "a", HostIP: "192.0.2.1"}}, Networks: []string{"host"}},
		"the same host_ip": {
			Ports: []job.Port{{Name: "a", Static: 53, HostIP: "192.0.2.1"}, {Name: "b", Static: 53, Protocol: "udp"}},
		},
	} {
		task.Image = "web"
		if err := (&job.Spec{Name: "web", Task: task}).Normalize(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestPrivatePortsNeedANetwork(t *testing.T) {
	t.Parallel()
	for site, want := range map[job.Site]job.BoundPort{
		{}:                   {Name: "a", Protocol: "tcp"},
		{Default: "cluster"}: {Name: "a", Protocol: "tcp", Number: 80, Private: true},
	} {
		s := job.Spec{Name: "web", Task: job.Task{Image: "web", Ports: []job.Port{{Name: "a", Private: true, Listen: 80}}}}
		if err := s.Normalize(); err != nil {
			t.Fatal(err)
		}
		if err := s.ChooseNetwork(site, nil); err != nil || s.Task.Ports[0].Bind() != want {
			t.Errorf("%+v: got %+v, %v", site, s.Task.Ports, err)
		}
	}
}
