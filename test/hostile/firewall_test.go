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

// The firewall rules in docs/reference/limits.md hold back a user who floods a daemon's port, and nobody else.
func TestFirewallRules(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(cluster.Suite.Root, "docs", "reference", "limits.md"))
	if err != nil {
		t.Fatal(err)
	}
	runtime.LockOSThread() // never unlocked, so that the thread and its network end with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	load := exec.Command("sh", "-c", "ip link set lo up && nft -f -")
	load.Stdin = strings.NewReader(regexp.MustCompile(`(?sm)^table inet mezzo \{.*?^\}\n`).FindString(string(page)))
	if out, err := load.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}

	const flooder, other, tries = 60001, 60002, 20_000
	passed := 0
	for passed < tries && reaches(t, flooder, 5051) {
		passed++
	}
	if passed < 1000 || passed == tries {
		t.Errorf("%d of %d connections passed; want the burst of 1,000, and then a drop", passed, tries)
	}
	if !reaches(t, other, 5051) || !reaches(t, 0, 5051) || !reaches(t, flooder, 8080) {
		t.Error("the flood holds back another user or another port")
	}
}

// reaches reports whether a user's first packet gets to a closed port on loopback. The kernel then refuses the connection.
func reaches(t *testing.T, uid, port int) bool {
	_ = unix.Setfsuid(uid) // only for this thread; it becomes the socket's owner
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	_ = unix.Setfsuid(0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	_ = unix.Connect(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port})
	const beforeRetry = 500 // milliseconds; the kernel sends the packet again after a second
	for {
		if n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}, beforeRetry); err != unix.EINTR { //nolint:errorlint // it's an Errno
			return n == 1
		}
	}
}
