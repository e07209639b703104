//go:build linux

package hostile

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The cloud-init file lets only root reach EC2's metadata service, even if a user chooses the network interface.
func TestOnlyRootReachesMetadataService(t *testing.T) {
	const user, device = 60001, "ens5"
	file, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "deploy", "aws", "machine.yml"))
	if err != nil {
		t.Fatal(err)
	}
	runtime.LockOSThread() // never unlocked, so that the thread and its network end with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	inNetwork(t, `ip link set lo up
		ip link add ens5 up type veth peer name cloud
		ip link set cloud up
		ip address add 10.0.0.2/24 dev ens5
		ip route add default via 10.0.0.254
		nft 'add table ip test; add chain ip test sent { type filter hook postrouting priority 0; }'
		nft add rule ip test sent ip daddr 169.254.169.254 counter`)
	boot := regexp.MustCompile(`(?s)\nbootcmd:\n(.*?)\n\n`).FindSubmatch(file)[1]
	inNetwork(t, regexp.MustCompile(`(?m)^(  - \|?|    )`).ReplaceAllString(string(boot), ""))

	for _, c := range []struct {
		uid    int
		device string
	}{{user, ""}, {user, device}, {0, ""}} {
		callMetadataService(t, c.uid, c.device)
		if sent := !strings.Contains(inNetwork(t, "nft list table ip test"), "packets 0 "); sent != (c.uid == 0) {
			t.Fatalf("user %d with interface %q: sent a packet = %t", c.uid, c.device, sent)
		}
	}
}

// inNetwork runs a script in this thread's network namespace, and returns its output.
func inNetwork(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

// callMetadataService starts a connection. Its first packet has passed the firewall, or been refused, when the function returns.
func callMetadataService(t *testing.T, uid int, device string) {
	_ = unix.Setfsuid(uid) // only for this thread; it becomes the socket's owner
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	_ = unix.Setfsuid(0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if err := unix.BindToDevice(fd, device); err != nil { // this needs no privilege
		t.Fatal(err)
	}
	_ = unix.Connect(fd, &unix.SockaddrInet4{Addr: [4]byte{169, 254, 169, 254}, Port: 80})
}
