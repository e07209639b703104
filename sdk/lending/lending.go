// Package lending defines what frameworks, masters and allocators tell each other when one role borrows another's unused guarantee.
// It uses only standard Mesos messages, so frameworks in other languages can take part too. It imports only the SDK's types.
package lending

import (
	"slices"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const (
	// FrameworkLabel marks a framework that distinguishes preemptible tasks from other tasks. Its value is "true" while the framework
	// wants borrowed offers, and "false" otherwise. Such a framework may use borrowed resources only for tasks that have PreemptibleLabel.
	FrameworkLabel = "mezzo.borrow"
	// PreemptibleLabel, with the value "true", marks a task that may borrow.
	PreemptibleLabel = "mezzo.preemptible"
	// BorrowedLabel is the label that the master adds to a task that runs on borrowed resources. It's also an attribute of borrowed offers.
	BorrowedLabel = "mezzo.borrowed"
	// CauseParameter is the query parameter in an inverse offer's URL that holds the Cause.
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
	// TakeBack asks the framework to return the inverse offer's resources. At the deadline, the master kills borrowing tasks to free them.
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

// Deadline returns an inverse offer's deadline, by the master's clock. If your clock may differ, use the offer's Unavailability.Duration
// instead. For every cause except Maintenance, that field holds the time that was left when the master sent the offer.
func Deadline(o *mesos.InverseOffer) time.Time {
	return time.Unix(0, o.GetUnavailability().GetStart().GetNanoseconds())
}
