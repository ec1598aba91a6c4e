module hot_pods

go 1.27

// The bindings use nothing that later versions added, and are tested with this version.
require go.bytecodealliance.org/pkg v0.2.3
