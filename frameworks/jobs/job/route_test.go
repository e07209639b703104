package job

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func TestRoutesAreNormalized(t *testing.T) {
	t.Parallel()
	for r, want := range map[*Route]string{
		{Host: "Shop.Example.COM."}:                  "shop.example.com/ http acme",
		{Host: "bücher.test", Path: "/Api/v1.0/"}:    "xn--bcher-kva.test/Api/v1.0 http acme",
		{Host: "shop", Port: "8080", Secret: "tls"}:  "shop/ 8080 secret",
		{Host: "shop.test", Path: "/", TLS: TLSNone}: "shop.test/ http none",
		{Host: ""}:                                    "route.host must be",
		{Host: "*.Bücher.test."}:                      "*.xn--bcher-kva.test/ http acme",
		{Host: "*"}:                                   "route.host must be",
		{Host: "*.*.shop.test"}:                       "route.host must be",
		{Host: "a*.shop.test"}:                        "route.host must be",
		{TCPPort: 5432}:                               "tcp:5432 http none",
		{TCPPort: 65536}:                              "route.tcp_port",
		{TCPPort: 5432, Host: "shop.test"}:            "can't have a host",
		{TCPPort: 5432, Secret: "tls"}:                "can't have a host",
		{Host: "https://shop.test"}:                   "route.host must be",
		{Host: "shop.test:80"}:                        "route.host must be",
		{Host: "shop.test.."}:                         "route.host must be",
		{Host: "shop.test\n"}:                         "route.host must be",
		{Host: "10.0.0.1"}:                            "route.host must be",
		{Host: strings.Repeat("a.", 127) + "a"}:       "route.host must be",
		{Host: "shop.test", Path: "api"}:              "route.path must be",
		{Host: "shop.test", Path: "//"}:               "route.path must be",
		{Host: "shop.test", Path: "/a//b"}:            "route.path must be",
		{Host: "shop.test", Path: "/a/.."}:            "route.path must be",
		{Host: "shop.test", Path: "/%61"}:             "route.path must be",
		{Host: "shop.test", Path: "/a b"}:             "route.path must be",
		{Host: "shop.test", Port: "web"}:              `such as "http"; there is no port "web"`,
		{Host: "shop.test", Port: "65536"}:            "needs the number of a port",
		{Host: "shop.test", Port: "dns"}:              "is for UDP",
		{Host: "shop.test", TLS: TLSSecret}:           "go together",
		{Host: "shop.test", TLS: "none", Secret: "x"}: "go together",
	} {
		s := Spec{Name: "web", Routes: []Route{*r}, Task: Task{Command: "serve", Ports: []Port{{Name: "http"}, {Name: "dns", Protocol: "udp"}}}}
		err := s.Normalize()
		got := fmt.Sprint(s.Routes[0], " ", s.Routes[0].Port, " ", s.Routes[0].TLS)
		if err != nil {
			got = err.Error()
		} else if again := s; again.Normalize() != nil || !reflect.DeepEqual(again, s) || !s.Task.OnCluster() {
			t.Errorf("%#v: normalized as %+v, and then as %+v", r, s, again)
		}
		if !strings.Contains(got, want) || err != nil && strings.Contains(want, "/ ") {
			t.Errorf("%#v: got %s, want %s", r, got, want)
		}
	}
}

func TestJobsThatCannotHaveRoutes(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*Spec){
		"only services and system jobs":  func(s *Spec) { s.Type = Batch },
		`runs on the network "cluster"`:  func(s *Spec) { s.Task.Networks = []string{"bridge"} },
		`the network "host" doesn't go`:  func(s *Spec) { s.HostNetwork = true },
		`two routes for "shop.test/api"`: func(s *Spec) { s.Routes = append(s.Routes, Route{Host: "SHOP.test", Path: "/api/", Port: "80"}) },
	} {
		s := Spec{Name: "web", Routes: []Route{{Host: "shop.test", Path: "/api", Port: "80"}}, Task: Task{Command: "serve"}}
		change(&s)
		if err := s.Normalize(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestTCPPortsOfAFrontDoor(t *testing.T) {
	t.Parallel()
	for list, want := range map[string]string{
		"7001-7002, 5432,7001": "[5432 7001 7002]",
		"1001-2000":            " 1999 2000]",
		"1001-2000,5432":       "at most 1000 ports",
		"9-8":                  "isn't a port",
		"5432,":                "isn't a port",
		"65536":                "isn't a port",
		"400-500":              "can't have the ports for HTTP and HTTPS",
	} {
		s := Spec{Name: "ingress", Task: Task{FrontDoor: &FrontDoor{TCPPorts: list}}}
		if got := fmt.Sprint(s.Normalize(), s.Task.FrontDoor.RoutePorts()); !strings.Contains(got, want) {
			t.Errorf("%s: got %.200s, want %s", list, got, want)
		}
	}
}
