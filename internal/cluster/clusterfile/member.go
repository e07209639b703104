package clusterfile

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"github.com/mezzo-cluster/mezzo/internal/encoding/jsonfile"
)

// The folders of an installed machine. The systemd units refer to these paths.
const (
	InstalledConfig = "/etc/mezzo"
	InstalledData   = "/var/lib/mezzo"
)

// RecordFile is the file in which `mezzo cluster init` and `join` describe a machine, beside the daemons' own files.
const RecordFile = "machine.json"

// Member is a daemon that follows the cluster's file.
type Member struct {
	Daemon Daemon
	// OwnFile is the path of the daemon's own file, and Folder is its folder in the machine's data.
	OwnFile, Folder string
	// Machine is the same for all daemons of one machine, and differs between machines even if their host names don't.
	Machine string
	// Host is the name that the patterns in machines blocks are compared with.
	Host string
}

// MemberOf returns the daemon whose own file has a path. It returns nil if the file wasn't written by init or join.
func MemberOf(ownFile string) (*Member, error) {
	path, err := filepath.Abs(ownFile)
	if err != nil {
		return nil, fmt.Errorf("find %s: %w", ownFile, err)
	}
	config, name := filepath.Dir(path), filepath.Base(path)
	daemon := map[string]Daemon{"master.hcl": Master, "agent.hcl": Agent, "jobs.hcl": Scheduler}[name]
	var record struct {
		Address string `json:"address"`
		Port    int    `json:"port"`
	}
	err = jsonfile.Read(filepath.Join(config, RecordFile), &record)
	if daemon == "" || errors.Is(err, fs.ErrNotExist) {
		return nil, nil //nolint:nilnil // the machine was set up by hand
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", filepath.Join(config, RecordFile), err)
	}
	host, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("find the host name: %w", err)
	}
	data := config
	if isSameFile(config, InstalledConfig) {
		data = InstalledData
	}
	return &Member{
		Daemon: daemon, OwnFile: ownFile, Folder: filepath.Join(data, name[:len(name)-len(".hcl")]),
		Machine: net.JoinHostPort(record.Address, strconv.Itoa(record.Port)), Host: host,
	}, nil
}

// isSameFile reports whether two paths lead to the same file, also through links.
func isSameFile(a, b string) bool {
	first, _ := os.Stat(a) // SameFile is false for nil
	second, _ := os.Stat(b)
	return os.SameFile(first, second)
}
