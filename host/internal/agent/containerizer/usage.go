package containerizer

import "github.com/mezzo-cluster/mezzo/sdk/isolator"

// Usage is what a container uses. A nil pointer means that no isolator knows the figure.
type Usage = isolator.Usage
