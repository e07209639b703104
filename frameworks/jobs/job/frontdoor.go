package job

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// The ports that a front door listens on in its container. They're above 1023, so binding them needs no privileges.
const (
	DoorHTTP  = 8080
	DoorHTTPS = 8443
	// DoorMetrics is the port of HAProxy's exporter. The packages ingress and monitoring have this number, too.
	DoorMetrics = 8405
	// DoorTCP is the container port for the first of FrontDoor.RoutePorts. The other route ports get consecutive numbers.
	DoorTCP = 10000
)

// maxRoutePorts limits a front door's TCP ports, so that their list fits into a network label.
const maxRoutePorts = 1000

// Paths of the files in a front door's sandbox. DoorPart returns the paths of the remaining files.
const (
	DoorScript        = "front-door/run"
	DoorConfiguration = "front-door/haproxy.cfg"
	// DoorTCPConfiguration exists only if the front door has TCP ports.
	DoorTCPConfiguration = "front-door/tcp.cfg"
)

// Routes and certificates are split across DoorParts files of at most MaxDoorPart bytes each. The sizes follow from two
// limits: an agent accepts only 128 KiB in the call that replaces a file, and a master accepts only 4 MiB in a task.
const (
	DoorParts   = 32
	MaxDoorPart = 96 << 10
)

// FrontDoor makes a task a front door. The task's image or machine must have HAProxy 2.6 or newer, sh and awk. The task needs no
// command. By default, it runs a script from the scheduler. The script starts haproxy, or the program named in the variable HAPROXY.
type FrontDoor struct {
	// HTTPPort is the machine's port for HTTP. By default, it's 80.
	HTTPPort int `json:"http_port,omitempty" hcl:"http_port,optional"`
	// HTTPSPort is the machine's port for HTTPS. By default, it's 443.
	HTTPSPort int `json:"https_port,omitempty" hcl:"https_port,optional"`
	// RedirectPort is the port to use when redirecting to HTTPS. Set it behind a router or a load balancer. By default, it's `https_port`.
	RedirectPort int `json:"redirect_port,omitempty" hcl:"redirect_port,optional"`
	// TCPPorts lists the machine's ports that TCP routes can use, such as "5432,7000-7009". The limit is 1,000 ports.
	TCPPorts string `json:"tcp_ports,omitempty" hcl:"tcp_ports,optional"`
	// ACME gets certificates for routes that name no secret.
	ACME *ACME `json:"acme,omitempty" hcl:"acme,block"`
}

// PublicHTTPSPort returns the port at which clients reach HTTPS.
func (d *FrontDoor) PublicHTTPSPort() int { return cmp.Or(d.RedirectPort, d.HTTPSPort) }

// RoutePorts returns the ports that TCPPorts lists, sorted.
func (d *FrontDoor) RoutePorts() []int {
	ports, _ := parseRoutePorts(d.TCPPorts) // Normalize has checked them
	return ports
}

func parseRoutePorts(list string) (ports []int, _ error) {
	if list == "" {
		return nil, nil
	}
	for item := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(strings.TrimSpace(item), "-")
		if !isRange {
			to = from
		}
		first, last := int(portNumber(from)), int(portNumber(to))
		if first == 0 || last < first {
			return nil, fmt.Errorf(`%.40q isn't a port or a range of ports; write a list like "5432,7000-7009"`, item)
		}
		if len(ports)+last-first >= maxRoutePorts {
			return nil, fmt.Errorf("there can be at most %d ports", maxRoutePorts)
		}
		for port := first; port <= last; port++ {
			ports = append(ports, port)
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports), nil
}

// DoorPart returns the path of the nth file that holds a front door's routes and certificates.
func DoorPart(n int) string { return fmt.Sprintf("front-door/part-%02d", n) }

// Files returns the files that the scheduler keeps up to date in a front door, without their content. d can be nil.
func (d *FrontDoor) Files() (all []File) {
	if d == nil {
		return nil
	}
	paths := []string{DoorScript, DoorConfiguration}
	if d.TCPPorts != "" {
		paths = append(paths, DoorTCPConfiguration)
	}
	for n := range DoorParts {
		paths = append(paths, DoorPart(n))
	}
	for _, path := range paths {
		all = append(all, File{Path: path, Mode: "0400", Template: true, OnChange: OnChangeSignal, Signal: "SIGHUP"})
	}
	return all
}

func (s *Spec) normalizeFrontDoor(p *problems) {
	d := s.Task.FrontDoor
	if d == nil {
		return
	}
	p.require(s.Type != Batch && len(s.Task.Containers) == 0, "only services and system jobs can be front doors")
	s.Task.joinCluster(p, "a front door")
	d.normalizePorts(p)
	d.normalizeACME(p)
	t := &s.Task
	p.require(len(t.Files)+len(t.FileBlocks) == 0, "a front door gets its files from the scheduler, and can't have others")
	if t.Command == "" && len(t.Args) == 0 {
		t.Command = `exec sh "$MESOS_SANDBOX/` + DoorScript + `"`
	}
	if t.Ready == nil && t.Watch == nil {
		t.Ready = &Check{Number: DoorHTTP}
	}
}

func (d *FrontDoor) normalizePorts(p *problems) {
	d.HTTPPort, d.HTTPSPort = cmp.Or(d.HTTPPort, 80), cmp.Or(d.HTTPSPort, 443)
	p.between("front_door.http_port", d.HTTPPort, 1, 65535)
	p.between("front_door.https_port", d.HTTPSPort, 1, 65535)
	if d.RedirectPort != 0 {
		p.between("front_door.redirect_port", d.RedirectPort, 1, 65535)
	}
	p.require(d.HTTPPort != d.HTTPSPort, "front_door needs different ports for HTTP and HTTPS")
	ports, err := parseRoutePorts(d.TCPPorts)
	p.require(err == nil, "front_door.tcp_ports: %v", err)
	p.require(!slices.Contains(ports, d.HTTPPort) && !slices.Contains(ports, d.HTTPSPort),
		"front_door.tcp_ports can't have the ports for HTTP and HTTPS, %d and %d", d.HTTPPort, d.HTTPSPort)
}
