package identities

import "github.com/hactl/hactl/internal/kube/protect"

// row is an identity. who is the first cell of its row in the page, without links.
type row struct {
	who         string
	can, cannot []claim
}

// claim is a phrase of the page, with its proof.
type claim struct {
	text     string
	tries    func(*cluster) []attempt // all must be allowed, or all refused
	mutant   mutant                   // takes away what refuses them
	tests    []string                 // DIRECTORY.FUNCTION, of a test or a subtest
	mutantIn string                   // for a refusal without tries: the function in which the attempt succeeds without its guard
}

var table = []row{
	{
		who: "root on a master, or its disk",
		can: []claim{{text: "do everything", tries: with(writeProtected, disk)}},
	},
	{
		who:    "the right to create privileged or `hostPath` pods, if masters are nodes",
		can:    []claim{{text: "become root on a master", tries: as(hostPodsIn("default"), deployer)}},
		cannot: []claim{{text: "do so in a namespace that enforces Pod Security's `baseline`", tries: as(hostPodsIn(guarded), deployer), mutant: unenforced}},
	},
	{
		who: "a former master",
		can: []claim{{text: "open old backups", tests: []string{"internal/backup/job.TestTheOldRecoveryKeyOpensOnlyOldBackups"}}},
		cannot: []claim{
			{text: "after that command, use etcd, the agents or the API", tests: []string{"test/e2e.TestRotateAll"}, mutantIn: "test/e2e.rotateAll"},
			{text: "decrypt the new keys", tests: []string{"internal/agent/keys.TestOnlyMastersGetTheNewGossipKey"}, mutantIn: rotateMutants},
			{text: "open new backups", tests: []string{"internal/backup/job.TestTheOldRecoveryKeyOpensOnlyOldBackups"}, mutantIn: rotateMutants},
		},
	},
	{
		who: "a valid control-plane join token, and a configured master's address",
		can: []claim{{text: "fetch the CAs' keys", tests: []string{"internal/mesh/rendezvous.TestSecretsAreHandedOver"}}},
	},
	{
		who: "a valid worker join token",
		can: []claim{
			{text: "get a certificate for any node", tests: []string{"test/e2e.oneNodeTokens"}},
			{text: "read the masters' addresses and the kubelet settings", tries: with(readSettings, joinToken())},
		},
		cannot: []claim{
			{text: "read Secrets with the token itself", tries: with(readSecret, joinToken()), mutant: admin(joiners)},
			{text: "do anything after `hactl token revoke ID`", tries: with(readSettings, revokedToken), mutant: tokenIsBack},
		},
	},
	{
		who: "a token for one node, as `hactl apply` makes them",
		can: []claim{
			{text: "get one certificate for that node", tests: admitTests},
			{text: "read the masters' addresses, the kubelet settings and Node objects", tries: with(readNode, joinToken("--node", home))},
		},
		cannot: []claim{
			notAdmitted("get a certificate for another name"), notAdmitted("get a second one"), notAdmitted("get one for a revoked node"),
			{text: "read Secrets with the token itself", tries: with(readSecret, joinToken("--node", home)), mutant: admin(joiners)},
		},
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
			selfContained("learn the masters' sudo password with `perRole`", "internal/desk/remote.TestAPasswordCanBeKeptToTheMasters"),
			noToken("get a token for another name from `hactl apply`"),
			selfContained("use your SSH agent", "internal/desk/remote.TestNothingIsForwarded"),
			{text: "answer in metrics-server's place, unless that or Traefik runs there", tests: []string{
				"internal/agent/telemetry.TestMetricsServerCanBeVerified", "internal/addons/applier.caFromSecret", "test/whole.TestIdentities",
			}, mutantIn: "test/whole.metricsServerIsVerified"},
		},
	},
	{
		who: "the certificate of a revoked node",
		can: []claim{{text: "read what every node can, such as Services", tries: as(listServices, node(revoked))}},
		cannot: []claim{
			{text: "register again", tries: registerRevoked, mutant: unbound(revokedPolicy)},
			{text: "renew its certificate", tries: askForCertificate, mutant: unbound(revokedPolicy)},
			{text: "read Secrets", tries: as(readSecret, node(revoked)), mutant: podStays, tests: []string{"test/e2e.revokedNodeStaysOut"}},
			noToken("get a token from `hactl apply`"),
			selfContained("get a login from hactl while the cluster answers",
				"internal/desk/apply.TestApplyDoesNotLogInToARevokedWorker", "internal/desk/reboot.TestRebootDoesNotLogInToARevokedWorker",
				"cmd/hactl.TestViaDoesNotLogInToARevokedWorker",
			),
			selfContained("use the masters as witnesses, or stay one for other nodes",
				"internal/failover/witness.TestAMasterRefusesANodeThatIsGone", "internal/agent/nodefailover.TestADeletedNodeIsGoneAndNobodysWitness",
			),
			noTunnel("carry webhooks' connections, even in a tunnel that is open"),
		},
	},
	{
		who:    "the certificate of a deleted node",
		can:    []claim{{text: "register again", tries: as(register, deleted)}},
		cannot: []claim{noTunnel("carry webhooks' connections before it has registered again")},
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
		can: []claim{{text: "list nodes, Services, or pods with their variables. MetalLB's speaker can also read the Secrets of `metallb-system`", tries: listCluster}},
		cannot: []claim{
			{text: "change nodes, pods, Services or ConfigMaps", tries: daemonSets(changeCluster, true), mutant: admin(serviceAccounts)},
			{text: "read the Secrets of other namespaces, except with Traefik's", tries: daemonSets(readSecret, false), mutant: admin(serviceAccounts)},
		},
	},
	{
		who:    "Traefik's token, on the nodes that run the add-on `ingress`",
		can:    []claim{{text: "read all Secrets", tries: as(readSecret, traefik)}},
		cannot: []claim{{text: "change nodes, pods, Services or ConfigMaps", tries: as(changeCluster, traefik), mutant: admin(traefik)}},
	},
	{
		who: "the token of the add-on `storage`, on the one node that runs its provisioner",
		can: []claim{{text: "create `hostPath` pods, and so become root on any node", tries: as(hostPodsIn("local-path-storage"), provisioner)}},
	},
	{
		who: "the token of MetalLB's controller, on the one node that runs it",
		can: []claim{{text: "change its admission webhook, and so see or refuse writes, including those of Secrets", tries: as(interceptSecrets, metalLB)}},
	},
	{
		who: "write access to ConfigMaps in `kube-system`",
		can: []claim{{text: "change other programs' ConfigMaps", tries: as(writeOrdinary, editor)}},
		cannot: []claim{
			{text: "create, change or delete those that machines follow", tries: as(writeProtected, editor), mutant: unbound(protect.Name)},
		},
	},
	{
		who: "a backup and its key",
		can: []claim{{text: "read everything, including the CAs' keys", tries: with(writeProtected, backupWithKey)}},
	},
	{
		who: "`super-admin.conf`",
		can: []claim{{text: "do everything in Kubernetes", tries: with(writeProtected, kubeconfig("super-admin.conf"))}},
	},
	{
		who: "`admin.conf`",
		can: []claim{{text: "do everything in Kubernetes", tries: with(writeProtected, kubeconfig("admin.conf"))}},
	},
	{who: "the process of etcd or of an API server", cannot: []claim{noKeys, noPowers}},
	{who: "the process of the controller manager", cannot: []claim{noKeys, noPowers, noEtcd}},
	{
		who: "the process of the balancer, `hactl-egress`, `hactl-tunnel`, `hactl-pods`, `hactl-vip` or the scheduler, or of a singleton or hook of yours",
		cannot: []claim{
			noKeys, noPowers, noEtcd,
			{text: "get podmaster's key as its child", tests: []string{unitsTest, "test/masters.TestWhoHasTheFullEtcdKey"}, mutantIn: "test/identities.Units"},
		},
	},
	{who: "podmaster's key", cannot: []claim{
		{text: "read or write any other key in etcd", tests: []string{unitsTest, "internal/etcdcluster/additions/keyguard.TestWhatALeaseClientMayDo"},
			mutantIn: "internal/etcdcluster/additions/keyguard.TestWhatALeaseClientMayDo"},
	}},
	{
		who: "any other certificate from etcd's CA",
		can: []claim{{text: "read and write etcd, and so, through an add-on, do everything in Kubernetes", tries: with(writeProtected, throughAnAddon)}},
	},
}

// unitsTest calls Units and Addons.
const unitsTest = "test/whole.TestUnitsAreApart"

var (
	noKeys   = claim{text: "read a key that its unit does not need", tests: []string{unitsTest, "test/masters.TestSecretsAreHidden"}, mutantIn: "test/identities.Units"}
	noPowers = claim{text: "reach systemd, a container runtime, the agent's socket, or another unit's processes", tests: []string{unitsTest}, mutantIn: "test/identities.Units"}
	noEtcd   = claim{text: "read etcd's data, or write an add-on into it", tests: []string{unitsTest}, mutantIn: "test/identities.Addons"}
)

const rotateMutants = "internal/ops/rotate.TestMutantsAreCaught"

func noTunnel(text string) claim {
	return claim{text: text, mutantIn: "test/whole.onlyMembersHaveTunnels", tests: []string{
		"internal/kube/egress.TestADeletedOrRevokedNodeCarriesNothing", "test/e2e.tunnelNodes", "test/whole.TestIdentities",
	}}
}

var admitTests = []string{"test/e2e.oneNodeTokens", "internal/kube/joining.TestATokenForOneNodeAdmitsThatNodeOnce"}

func notAdmitted(text string) claim {
	return claim{text: text, tests: admitTests, mutantIn: "internal/kube/joining.TestAdmitMutants"}
}

func noToken(text string) claim {
	return claim{text: text, tests: []string{"internal/desk/apply.TestTheClusterDecidesWhoGetsAToken"}, mutantIn: "internal/desk/apply.TestTokenMutants"}
}

// selfContained is a refusal whose test has its own mutant.
func selfContained(text, test string, more ...string) claim {
	return claim{text: text, tests: append([]string{test}, more...), mutantIn: test}
}
