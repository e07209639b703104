package drf

import (
	"log/slog"
	"math"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/request"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
)

const (
	gpuAgent = "cpus:16;mem:1600;gpus:4"
	gpuTask  = "cpus:1;mem:100;gpus:1"
)

func TestLendsUpToTheLimit(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(3, gpuAgent)
	w.guarantee("owner", "gpus:8", "", "gpus:5")
	borrower := w.team("borrower", allocator.BorrowingWanted)
	w.want(borrower, 20, gpuTask)
	w.run(5)
	w.expect(borrower, 9, 5)

	// When an ordinary task ends, its resources go into ordinary offers again, not borrowed ones.
	for _, task := range w.tasks {
		if !task.borrowed {
			w.end(task)
			break
		}
	}
	w.run(5)
	w.expect(borrower, 9, 5)
}

func TestWhoBorrows(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		borrowing allocator.Borrowing
		marked    string
		want      int
	}{
		"wanted":                      {allocator.BorrowingWanted, "other", 4},
		"unaware":                     {allocator.BorrowingUnaware, "other", 0},
		"unaware below a marked role": {allocator.BorrowingUnaware, "team", 4},
		"unwanted in a marked role":   {allocator.BorrowingUnwanted, "team/x", 0},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newLendWorld(newWorld(t))
			w.addAgents(1, gpuAgent)
			w.guarantee("owner", "gpus:4", "", "gpus:4")
			w.setTerms(c.marked, lending.RoleTerms{Borrow: true})
			team := w.team("team/x", c.borrowing)
			w.offered = func(p allocator.Allocation) {
				if c.borrowing == allocator.BorrowingUnaware && (p.Resources.Amount("cpus") == 0 || p.Resources.Amount("mem") == 0) {
					t.Errorf("a framework that doesn't combine offers got %s", p.Resources)
				}
			}
			w.want(team, 20, gpuTask)
			w.run(5)
			w.expect(team, c.want, c.want)
		})
	}
}

func TestBorrowedOffersHaveNoReservations(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(1, gpuAgent+";disk(borrower):100")
	w.guarantee("owner", "cpus:16", "", "cpus:16")
	borrower := w.team("borrower", allocator.BorrowingWanted)
	w.offered = func(p allocator.Allocation) {
		if p.Borrowed && !p.Resources.Reserved().IsEmpty() {
			t.Errorf("got a borrowed offer of %s", p.Resources)
		}
	}
	w.want(borrower, 4, gpuTask)
	w.run(10)
	w.expect(borrower, 4, 4)
}

func TestBorrowingCountsForLimits(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(2, gpuAgent)
	w.guarantee("owner", "gpus:8", "", "gpus:8")
	w.guarantee("borrower", "", "gpus:3", "")
	borrower := w.team("borrower", allocator.BorrowingWanted)
	w.want(borrower, 20, gpuTask)
	w.run(5)
	w.expect(borrower, 3, 3)
}

func TestParentLendsOnlyItsOwnPart(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(2, gpuAgent)
	w.guarantee("eng", "gpus:8", "", "gpus:8")
	w.guarantee("eng/prod", "gpus:5", "", "")
	borrower := w.team("borrower", allocator.BorrowingWanted)
	w.want(borrower, 20, gpuTask)
	w.run(5)
	w.expect(borrower, 3, 3)
}

func TestTermsFromTheDocument(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		data, problem string
		want          int
	}{
		"valid":               {`{"roles":{"owner":{"lend":{"gpus":2}}}}`, "", 2},
		"more than it has":    {`{"roles":{"owner":{"lend":{"gpus":100,"disk":1}},"nobody":{"lend":{"gpus":1}}}}`, "", 4},
		"not JSON":            {`{"roles":`, "parse document", 0},
		"negative amount":     {`{"roles":{"owner":{"lend":{"gpus":-1}}}}`, "amount of gpus", 0},
		"huge amount":         {`{"roles":{"owner":{"lend":{"gpus":1e300}}}}`, "amount of gpus", 0},
		"negative notice":     {`{"roles":{"owner":{"lend":{"gpus":2},"notice_seconds":-1}}}`, "notice", 0},
		"another role is bad": {`{"roles":{"owner":{"lend":{"gpus":2}},"a//b":{}}}`, "a//b", 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newLendWorld(newWorld(t))
			w.addAgents(1, gpuAgent)
			w.quota("owner", "gpus:4", "")
			var log strings.Builder
			w.a.log = slog.New(slog.NewTextHandler(&log, nil))
			borrower := w.team("borrower", allocator.BorrowingWanted)
			w.want(borrower, 20, gpuTask)
			w.run(3)
			put := document.Document{Key: document.Key{Owner: "drf", Name: lending.TermsDocument}, Version: 1, Data: []byte(c.data)}
			if err := w.a.UpdateDocuments(t.Context(), document.Update{Put: []document.Document{put}}); err != nil {
				t.Fatal(err)
			}
			w.run(5)
			w.expect(borrower, c.want, c.want)
			if got := log.String(); strings.Count(got, "\n") != min(len(c.problem), 1) || !strings.Contains(got, c.problem) {
				t.Errorf("got the log %q, want %q", got, c.problem)
			}
		})
	}
}

func TestSetTermsRefusesNaN(t *testing.T) {
	t.Parallel()
	nan := math.NaN()
	for _, terms := range []lending.RoleTerms{{NoticeSeconds: &nan}, {Lend: map[string]float64{"gpus": nan}}} {
		if err := newWorld(t).a.SetTerms(start, lending.Terms{Roles: map[string]lending.RoleTerms{"owner": terms}}); err == nil {
			t.Errorf("%+v was accepted", terms)
		}
	}
}

func TestRequestBorrowsWhatItLacks(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(2, gpuAgent)
	w.guarantee("owner", "gpus:4", "", "gpus:4")
	w.team("rival", allocator.BorrowingUnaware)
	gang := w.team("gang", allocator.BorrowingWanted)
	w.request(gang, 2, gpuAgent)
	w.run(2)
	w.expect(gang, 2, 1)
}

// A request keeps its place in line even if its framework holds offers of borrowed resources without using them. The
// framework may want those offers for other work.
func TestUnusedBorrowedRoomKeepsThePlaceInLine(t *testing.T) {
	t.Parallel()
	w := newLendWorld(newWorld(t))
	w.addAgents(2, gpuAgent)
	w.guarantee("owner", "gpus:4", "", "gpus:4")
	w.team("rival", allocator.BorrowingUnaware)
	team := w.team("team", allocator.BorrowingWanted)
	w.request(team, 5, gpuTask)
	team.holds = true
	w.run(15)
	if got := w.share("team").Waiters[0]; got.Code != request.ReasonKeeping {
		t.Errorf("got %+v, want the request to be in line", got)
	}
}
