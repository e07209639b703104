// An empty module. The go.work at the top says why.
module google.golang.org/genproto

go 1.27.0
