// Package lending has what frameworks, masters and allocators tell each other when one role borrows the unused guarantee of another.
// All of it travels in Mesos's own messages, so frameworks in other languages can do the same. It imports only the SDK's types.
package lending

import (
	"slices"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const (
	// FrameworkLabel marks a framework that tells interruptible work from other work. Its value is "true" while the framework wants
	// borrowed offers, and "false" otherwise. Such a framework may launch only tasks with PreemptibleLabel on borrowed resources.
	FrameworkLabel = "mezzo.borrow"
	// PreemptibleLabel, with the value "true", marks a task that may borrow.
	PreemptibleLabel = "mezzo.preemptible"
	// BorrowedLabel marks a task that borrows. The master adds it at the launch. It's also the name of an attribute of borrowed offers.
	BorrowedLabel = "mezzo.borrowed"
	// CauseParameter is the parameter of an inverse offer's URL that has its Cause.
	CauseParameter = "mezzo.cause"
)

// IsBorrowed reports whether an offer consists of borrowed resources.
func IsBorrowed(o *mesos.Offer) bool {
	return slices.ContainsFunc(o.GetAttributes(), func(a *mesos.Attribute) bool { return a.GetName() == BorrowedLabel })
}

// Cause is why a framework gets an inverse offer.
type Cause string

// The causes of inverse offers.
const (
	// Maintenance is Mesos's planned maintenance. Its inverse offers have no CauseParameter.
	Maintenance Cause = ""
	// TakeBack asks for the inverse offer's resources. At the deadline, the master ends borrowing tasks to get them.
	TakeBack Cause = "take_back"
	// Drain asks the framework to leave the agent.
	Drain Cause = "drain"
)

// CauseOf returns the cause of an inverse offer.
func CauseOf(o *mesos.InverseOffer) Cause {
	for _, p := range o.GetUrl().GetQuery() {
		if p.GetKey() == CauseParameter {
			return Cause(p.GetValue())
		}
	}
	return Maintenance
}

// Deadline returns when the time to answer an inverse offer is over, by the master's clock. Unless the cause is Maintenance, the
// duration of its unavailability is the time that was left when the master sent it, so clocks needn't agree.
func Deadline(o *mesos.InverseOffer) time.Time {
	return time.Unix(0, o.GetUnavailability().GetStart().GetNanoseconds())
}
