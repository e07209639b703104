package job

import (
	"cmp"
	"fmt"
)

// The ports that a front door listens on in its container. They need no privileges.
const (
	DoorHTTP  = 8080
	DoorHTTPS = 8443
)

// The files in a front door's sandbox, besides the parts.
const (
	DoorScript        = "front-door/run"
	DoorConfiguration = "front-door/haproxy.cfg"
)

// The routes and the certificates are in DoorParts files of up to MaxDoorPart bytes. An agent takes 128 KiB in the call that replaces a
// file, and a master takes 4 MiB in a task.
const (
	DoorParts   = 32
	MaxDoorPart = 96 << 10
)

// FrontDoor makes a task a front door. Its image or its machine must have HAProxy 2.6 or newer, sh and awk. It needs no command: by default,
// it runs a script from the scheduler, which starts the program that the variable HAPROXY names, or else haproxy.
type FrontDoor struct {
	// HTTPPort is the port of the machine for HTTP. By default, it's 80.
	HTTPPort int `json:"http_port,omitempty" hcl:"http_port,optional"`
	// HTTPSPort is the port of the machine for HTTPS. By default, it's 443.
	HTTPSPort int `json:"https_port,omitempty" hcl:"https_port,optional"`
	// ACME gets certificates for routes that name no secret.
	ACME *ACME `json:"acme,omitempty" hcl:"acme,block"`
}

// DoorPart returns the path of one of a front door's parts.
func DoorPart(n int) string { return fmt.Sprintf("front-door/part-%02d", n) }

// Files returns the files that the scheduler keeps up to date in a front door, without their content. d can be nil.
func (d *FrontDoor) Files() (all []File) {
	if d == nil {
		return nil
	}
	paths := []string{DoorScript, DoorConfiguration}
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
	d.HTTPPort, d.HTTPSPort = cmp.Or(d.HTTPPort, 80), cmp.Or(d.HTTPSPort, 443)
	p.between("front_door.http_port", d.HTTPPort, 1, 65535)
	p.between("front_door.https_port", d.HTTPSPort, 1, 65535)
	p.require(d.HTTPPort != d.HTTPSPort, "front_door needs different ports for HTTP and HTTPS")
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
