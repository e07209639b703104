package launcher

import (
	"fmt"
	"os"
)

// inheritScore gives a new process the oom_score_adj of the container whose memory it's going to use. Isolators raise that if a container
// can use more than its request. Without it, the kernel would kill the processes of others first.
func (l *Launcher) inheritScore(from *container, pid int) error {
	if !l.config.Namespaces {
		return nil
	}
	const file = "/proc/%d/oom_score_adj"
	score, err := os.ReadFile(fmt.Sprintf(file, from.recorded().Pid))
	if err == nil && string(score) != "0\n" {
		err = os.WriteFile(fmt.Sprintf(file, pid), score, 0)
	}
	if err != nil {
		return fmt.Errorf("copy the oom_score_adj of container %q: %w", from.id, err)
	}
	return nil
}
