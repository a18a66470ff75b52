package identities

import "github.com/hactl/hactl/internal/kube/protect"

// row is an identity. who is the first cell of its row in the page, without links.
type row struct {
	who         string
	can, cannot []claim
}

// claim is a phrase of the page, with its proof.
type claim struct {
	text   string
	tries  func(*cluster) []attempt // all must be allowed, or all refused
	mutant mutant                   // takes away what refuses them
	tests  []string                 // DIRECTORY.FUNCTION, of a test or a subtest; those of a refusal contain its mutant
}

var table = []row{
	{who: "root on a master, or its disk"},
	{who: "the right to create privileged or `hostPath` pods, if masters are nodes"},
	{ // The mutants are in internal/ops/rotate.
		who: "a former master",
		can: []claim{{text: "open old backups", tests: []string{"internal/backup/job.TestTheOldRecoveryKeyOpensOnlyOldBackups"}}},
		cannot: []claim{
			{text: "after that command, use etcd, the agents or the API", tests: []string{"test/e2e.TestRotateAll"}},
			{text: "decrypt the new keys", tests: []string{"internal/agent/keys.TestOnlyMastersGetTheNewGossipKey"}},
			{text: "open new backups", tests: []string{"internal/backup/job.TestTheOldRecoveryKeyOpensOnlyOldBackups"}},
		},
	},
	{
		who: "a valid control-plane join token, and a configured master's address",
		can: []claim{{text: "fetch the CAs' keys", tests: []string{"internal/mesh/rendezvous.TestSecretsAreHandedOver"}}},
	},
	{
		who:    "a valid worker join token",
		can:    []claim{{text: "read the masters' addresses and the kubelet settings", tries: as(readSettings, joiner)}},
		cannot: []claim{{text: "read Secrets", tries: as(readSecret, joiner), mutant: admin(joiner)}},
	},
	{
		who:    "a token for one node, as `hactl apply` makes them",
		can:    []claim{{text: "get one certificate for that node", tests: admitTests}},
		cannot: []claim{{text: "get a certificate for another name, a second one, or one for a revoked node", tests: admitTests}},
	},
	{
		who: "root on a worker",
		can: []claim{
			{text: "learn sudo's password", tests: []string{"internal/desk/remote.TestAPasswordCanBeKeptToTheMasters"}},
			{text: "access that node's pods, Secrets and volumes", tries: as(readOwnSecret, kubelet)},
			{text: "carry webhooks' connections", tests: []string{"test/whole.TestWebhooksAndAggregatedAPIsOutliveMachines"}},
		},
		cannot: []claim{
			{text: "read other Secrets as the node", tries: as(readSecret, kubelet), mutant: admin(kubelet)},
			{text: "get a token for another name from `hactl apply`", tests: []string{
				"internal/desk/apply.TestTheClusterDecidesWhoGetsAToken", "internal/desk/apply.TestTokenMutants",
			}},
			{text: "use your SSH agent", tests: []string{"internal/desk/remote.TestNothingIsForwarded"}},
			{text: "answer in metrics-server's place, unless one of its pods runs there", tests: []string{
				"internal/agent/telemetry.TestMetricsServerCanBeVerified", "internal/addons/applier.caFromSecret", "test/whole.TestIdentities",
			}},
		},
	},
	{
		who: "the certificate of a revoked node",
		cannot: []claim{
			{text: "register again", tries: registerRevoked, mutant: unbound(revokedPolicy)},
			{text: "get a token from `hactl apply`", tests: []string{
				"internal/desk/apply.TestApplyDoesNotLogInToARevokedWorker", "internal/desk/apply.TestTokenMutants",
			}},
			{text: "carry webhooks' connections, even in a tunnel that is open", tests: tunnelTests},
		},
	},
	{
		who:    "the certificate of a deleted node",
		can:    []claim{{text: "register again", tries: as(register, deleted)}},
		cannot: []claim{{text: "carry webhooks' connections until then", tests: tunnelTests}},
	},
	{
		who: "flannel's token, which is on every node",
		can: []claim{{text: "change the annotations and the status of that node", tries: flannelAtHome}},
		cannot: []claim{
			{text: "change another node", tries: flannelAbroad, mutant: unbound("hactl-flannel")},
			{text: "change its node's labels", tries: flannelsMetadata, mutant: unbound("hactl-flannel")},
		},
	},
	{
		who: "the token of another built-in DaemonSet",
		cannot: []claim{
			{text: "change nodes, pods, Services or ConfigMaps", tries: daemonSets(changeCluster, true), mutant: admin(serviceAccounts)},
			{text: "read the Secrets of other namespaces, except with Traefik's", tries: daemonSets(readSecret, false), mutant: admin(serviceAccounts)},
		},
	},
	{
		who: "Traefik's token, on the nodes that run the add-on `ingress`",
		can: []claim{{text: "read all Secrets", tries: as(readSecret, traefik)}},
	},
	{
		who: "write access to ConfigMaps in `kube-system`",
		can: []claim{{text: "change other programs' ConfigMaps", tries: as(writeOrdinary, editor)}},
		cannot: []claim{
			{text: "create, change or delete those that machines follow", tries: as(writeProtected, editor), mutant: unbound(protect.Name)},
		},
	},
	{who: "a backup and its key"},
	{
		who: "`super-admin.conf`",
		can: []claim{{text: "do everything in Kubernetes", tries: as(writeProtected, superAdministrator)}},
	},
	{
		who: "`admin.conf`",
		can: []claim{{text: "do everything in Kubernetes", tries: as(writeProtected, administrator)}},
	},
	{who: "the process of etcd or of an API server", cannot: []claim{noKeys, noPowers}},
	{who: "the process of the controller manager", cannot: []claim{noKeys, noPowers, noEtcd}},
	{
		who: "the process of the balancer, `hactl-egress`, `hactl-tunnel`, `hactl-pods`, `hactl-vip` or the scheduler, or of a singleton or hook of yours",
		cannot: []claim{
			noKeys, noPowers, noEtcd,
			{text: "get podmaster's key as its child", tests: []string{unitsTest, "test/masters.TestWhoHasTheFullEtcdKey"}},
		},
	},
	{who: "podmaster's key", cannot: []claim{
		{text: "read or write any other key in etcd", tests: []string{unitsTest, "internal/etcdcluster/additions/keyguard.TestWhatALeaseClientMayDo"}},
	}},
	{who: "any other certificate from etcd's CA"},
}

// unitsTest calls Units and Addons, which have the mutants.
const unitsTest = "test/whole.TestUnitsAreApart"

var (
	noKeys   = claim{text: "read a key that its unit does not need", tests: []string{unitsTest, "test/masters.TestSecretsAreHidden"}}
	noPowers = claim{text: "reach systemd, a container runtime, the agent's socket, or another unit's processes", tests: []string{unitsTest}}
	noEtcd   = claim{text: "read etcd's data, or write an add-on into it", tests: []string{unitsTest}}
)

var tunnelTests = []string{"internal/kube/egress.TestADeletedOrRevokedNodeCarriesNothing", "test/e2e.tunnelNodes", "test/whole.TestIdentities"}

var admitTests = []string{"test/e2e.oneNodeTokens", "internal/kube/joining.TestATokenForOneNodeAdmitsThatNodeOnce", "internal/kube/joining.TestAdmitMutants"}
