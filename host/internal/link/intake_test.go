package link

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// One tenant's executors can make all agents send at once.
func TestMessagesOfAllPeersAreLimited(t *testing.T) {
	t.Parallel()
	const agents = 50
	for size, room := range map[int]int{128 << 10: mediumIntake, 512 << 10: longIntake} {
		synctest.Test(t, func(t *testing.T) {
			s, m := newSink(t)
			for host := range byte(agents) {
				sendFrom(s, host, frameOf(size))
			}
			time.Sleep(2 * slowMessage)
			n := m.received.Load()
			if n > int64(room/size) {
				t.Errorf("the handler has %d messages of %d bytes", n, size)
			}
			if sendFrom(s, agents, frameOf(size/32)); m.received.Load() != n+1 {
				t.Errorf("a much shorter message waits for those of %d bytes", size)
			}
			close(m.settled)
			if synctest.Wait(); m.received.Load() != agents+1 {
				t.Errorf("%d messages have arrived", m.received.Load())
			}
		})
	}
}

func TestOnePeerCannotFillTheIntake(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, m := newSink(t)
		close(m.settled)
		for range 40 {
			sendFrom(s, 1, appendHeader(nil, frameMessage, linkv1.MaxPrompt))
			sendFrom(s, 1, appendHeader(nil, frameMessage, linkv1.MaxMessage))
		}
		sendFrom(s, 2, append(frameOf(linkv1.MaxPrompt/2), frameOf(linkv1.MaxPart)...))
		if m.received.Load() != 2 {
			t.Error("another peer has to wait")
		}
	})
}

func TestSlowPeersMakeRoomForOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, m := newSink(t)
		close(m.settled)
		for host := range byte(longIntake / linkv1.MaxMessage) {
			sendFrom(s, host, appendHeader(nil, frameMessage, linkv1.MaxMessage))
		}
		sendFrom(s, 100, frameOf(linkv1.MaxPrompt))
		if time.Sleep(2 * slowMessage); m.received.Load() != 1 {
			t.Error("a long message still waits for the unfinished ones of other peers")
		}
	})
}
