package main

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// The principals that the shipped policies know: an administrator and a team. teamRole is the team's role.
const (
	admin    = "operator"
	team     = "web"
	teamRole = "eng/web"
)

// authenticate writes a credentials file for the admin and the team, and returns the masters' authentication block in HCL.
func (m *masters) authenticate(dir string) (string, error) {
	m.secret = rand.Text()
	file := filepath.Join(dir, "credentials.json")
	text := fmt.Appendf(nil, `{"credentials": [{"principal": %q, "secret": %[3]q}, {"principal": %[2]q, "secret": %[3]q}]}`, admin, team, m.secret)
	return fmt.Sprintf("authentication \"basic\" {\n credentials_file = %q\n}\n", file), os.WriteFile(file, text, 0o600)
}

// teamFramework returns a framework that the shipped policies let the team run.
func teamFramework() *mesos.FrameworkInfo {
	return &mesos.FrameworkInfo{
		User: proto.String("nobody"), Name: proto.String("bench"), Principal: proto.String(team), Roles: []string{teamRole},
		FailoverTimeout: proto.Float64(3600), Checkpoint: proto.Bool(true),
		Capabilities: []*mesos.FrameworkInfo_Capability{{Type: mesos.FrameworkInfo_Capability_MULTI_ROLE.Enum()}},
	}
}
