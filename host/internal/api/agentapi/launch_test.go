package agentapi

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestRecordOfReplacedFilesHasNoContents(t *testing.T) {
	t.Parallel()
	args := append(jobproto.ReplaceArguments([]string{"SIGHUP"}), "db.conf", "password=one", "/etc/proxy.conf", "password=two")
	got := commandLine(&mesos.CommandInfo{Shell: new(false), Value: &args[0], Arguments: args})
	if want := "mezzo:replace-files SIGHUP db.conf (content) /etc/proxy.conf (content)"; got != want {
		t.Errorf("the record has %q, want %q", got, want)
	}
	if args[3] != "password=one" {
		t.Errorf("the command itself has changed to %q", args)
	}
}
