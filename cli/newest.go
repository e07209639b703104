package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/client"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func sayWhich(cmd *cobra.Command, task *mesos.Task, among int) {
	if among > 1 {
		fmt.Fprintf(cmd.ErrOrStderr(), "mezzo: %d tasks are called %s; chose %s, the newest in %s\n",
			among, client.ShellWord(task.GetName()), client.ShellWord(task.GetTaskId().GetValue()), task.GetState())
	}
}

func findContainer(cmd *cobra.Command, c *client.Client, ref, framework string) (*client.Container, error) {
	box, task, among, err := c.FindNewestContainer(cmd.Context(), ref, framework)
	sayWhich(cmd, task, among)
	return box, err
}
