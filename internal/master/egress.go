package master

// Egress is the unit through which the API server reaches Services, if the configuration has Tunnels.
const Egress = "hactl-egress"
