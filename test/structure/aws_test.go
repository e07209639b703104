package structure

import (
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// awsStandIns is a shell prelude that fakes the files and programs that the guide needs. The fake aws and mezzo print their arguments.
const awsStandIns = `set -eu
BUCKET=bucket AMI=ami-1 KEY_NAME=key SUBNET=subnet-1 SECURITY_GROUP=sg-1
mkdir -p dist deploy/aws; touch dist/mezzo_1_{amd64,arm64}.deb deploy/aws/machine.yml
aws() { echo aws "$@" >&2; }
bin/mezzo() { echo mezzo "$@" >&2; }
envsubst() { :; }
ssh() { echo sha256:0; }
`

// The guide's EC2 commands pass a key pair, and use addresses that AWS doesn't reserve. The fake EC2 in test/deployment
// can't check this, because it accepts any address and needs no key pair.
func TestInstancesOnAWS(t *testing.T) {
	t.Parallel()
	_, section, _ := strings.Cut(textOf(t, "docs/deployment.md"), "\n## AWS\n")
	script := awsStandIns
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1) {
		script += block[1]
	}
	cmd := exec.CommandContext(t.Context(), "bash", "-c", script)
	cmd.Dir = t.TempDir()
	cmd.Env = append(os.Environ(), "HOME="+cmd.Dir)
	out, err := cmd.CombinedOutput()
	launches := regexp.MustCompile(`(?m)^aws ec2 run-instances .*`).FindAllString(string(out), -1)
	if err != nil || len(launches) != 2 {
		t.Fatalf("want a master and an agent: %v\n%s", err, out)
	}
	for _, launch := range launches {
		if !strings.Contains(launch, " --key-name key") {
			t.Errorf("%s: nobody can log in without a key pair", launch)
		}
		_, rest, _ := strings.Cut(launch, " --private-ip-address ")
		text, _, _ := strings.Cut(rest, " ")
		address, err := netip.ParseAddr(text)
		if err != nil {
			t.Fatalf("%s: %v", launch, err)
		}
		// AWS reserves the first four addresses of a subnet and the last one. The smallest subnet has 16.
		if n := address.As4()[3] % 16; n < 4 || n == 15 {
			t.Errorf("AWS can reserve %s", address)
		}
	}
	if !strings.Contains(string(out), "mezzo login "+strings.Fields(launches[0])[4]+" ") {
		t.Errorf("the guide doesn't log in to the first instance:\n%s", out)
	}
	if !regexp.MustCompile(`aws s3 cp .*_amd64.deb s3://bucket/mezzo.deb`).Match(out) {
		t.Errorf("the package for amd64 isn't uploaded as mezzo.deb:\n%s", out)
	}
}
