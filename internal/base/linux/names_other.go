//go:build !linux

package linux

import "golang.org/x/sys/unix"

// noCall is the number of no system call.
const noCall = 0xffff

// The constants have their values on Linux.
const (
	AFS_FS_MAGIC                = 0x6b414653
	AFS_SUPER_MAGIC             = 0x5346414f
	AF_NETLINK                  = 0x10
	AF_PACKET                   = 0x11
	CAP_SYS_RESOURCE            = 0x18
	CEPH_SUPER_MAGIC            = 0xc36400
	CIFS_SUPER_MAGIC            = 0xff534d42
	CLOCK_BOOTTIME              = unix.CLOCK_MONOTONIC // on macOS it includes sleep
	CLONE_NEWNET                = 0x40000000
	EFD_CLOEXEC                 = 0x80000
	EFD_NONBLOCK                = 0x800
	EPOLLERR                    = 0x8
	EPOLLET                     = 0x80000000
	EPOLLEXCLUSIVE              = 0x10000000
	EPOLLHUP                    = 0x10
	EPOLLIN                     = 0x1
	EPOLLOUT                    = 0x4
	EPOLLRDHUP                  = 0x2000
	EPOLL_CLOEXEC               = 0x80000
	EPOLL_CTL_ADD               = 0x1
	EPOLL_CTL_DEL               = 0x2
	ETH_P_ARP                   = 0x806
	ETH_P_IP                    = 0x800
	ETH_P_IPV6                  = 0x86dd
	FUSE_SUPER_MAGIC            = 0x65735546
	F_OFD_GETLK                 = 0x24
	F_OFD_SETLK                 = 0x25
	F_SETPIPE_SZ                = 0x407
	F_SETSIG                    = 0xa
	IFA_ADDRESS                 = 0x1
	IFA_CACHEINFO               = 0x6
	IFA_FLAGS                   = 0x8
	IFA_F_DADFAILED             = 0x8
	IFA_F_DEPRECATED            = 0x20
	IFA_F_NODAD                 = 0x2
	IFA_F_NOPREFIXROUTE         = 0x200
	IFA_F_PERMANENT             = 0x80
	IFA_F_TEMPORARY             = 0x1
	IFA_F_TENTATIVE             = 0x40
	IFA_LOCAL                   = 0x2
	IPV6_MINHOPCOUNT            = 0x49
	IP_FREEBIND                 = 0xf
	IP_MINTTL                   = 0x15
	NETLINK_ROUTE               = 0x0
	NFS_SUPER_MAGIC             = 0x6969
	NLM_F_ACK                   = 0x4
	NLM_F_CREATE                = 0x400
	NLM_F_REPLACE               = 0x100
	NLM_F_REQUEST               = 0x1
	OCFS2_SUPER_MAGIC           = 0x7461636f
	PACKET_VNET_HDR             = 0xf
	PR_SET_CHILD_SUBREAPER      = 0x24
	PR_SET_DUMPABLE             = 0x4
	PR_SET_TIMERSLACK           = 0x1d
	P_PID                       = 0x1
	RENAME_NOREPLACE            = 0x1
	RTF_ADDRCONF                = 0x40000
	RTMGRP_IPV4_IFADDR          = 0x10
	RTMGRP_IPV6_IFADDR          = 0x100
	RTMGRP_LINK                 = 0x1
	RTM_GETADDR                 = 0x16
	RT_SCOPE_UNIVERSE           = 0x0
	SCM_CREDENTIALS             = 0x2
	SMB2_SUPER_MAGIC            = 0xfe534d42
	SMB_SUPER_MAGIC             = 0x517b
	SOCK_CLOEXEC                = 0x80000
	SOCK_NONBLOCK               = 0x800
	SOL_PACKET                  = 0x107
	SO_DOMAIN                   = 0x27
	SO_PASSCRED                 = 0x10
	SO_PEERCRED                 = 0x11
	SPLICE_F_MOVE               = 0x1
	SPLICE_F_NONBLOCK           = 0x2
	STATX_ATTR_MOUNT_ROOT       = 0x2000
	STATX_BASIC_STATS           = 0x7ff
	STA_UNSYNC                  = 0x40
	ST_RDONLY                   = 0x1
	SYNC_FILE_RANGE_WAIT_BEFORE = 0x1
	SYNC_FILE_RANGE_WRITE       = 0x2
	SYS_ACCEPT4                 = noCall
	SYS_EPOLL_CTL               = noCall
	SYS_EPOLL_PWAIT             = noCall
	SYS_SPLICE                  = noCall
	SYS_TIMER_CREATE            = noCall
	SYS_TIMER_SETTIME           = noCall
	SizeofIfAddrmsg             = 0x8
	SizeofNlMsghdr              = 0x10
	SizeofRtAttr                = 0x4
	TCP_INFO                    = 0xb
	TCP_KEEPIDLE                = 0x4
	TCP_QUICKACK                = 0xc
	TFD_CLOEXEC                 = 0x80000
	TFD_NONBLOCK                = 0x800
	TFD_TIMER_ABSTIME           = 0x1
	TMPFS_MAGIC                 = 0x1021994
	UMOUNT_NOFOLLOW             = 0x8
	V9FS_MAGIC                  = 0x1021997
)

// The types have only the fields that hactl uses.
type (
	CPUSet     struct{}
	EpollEvent struct {
		Events  uint32
		Fd, Pad int32
	}
	ItimerSpec struct{ Value unix.Timespec }
	Siginfo    struct{}
	SockFilter struct {
		Code uint16
		Jt   uint8
		K    uint32
	}
	SockaddrLinklayer struct {
		unix.SockaddrUnix // without a name, which every call refuses
		Protocol          uint16
		Ifindex           int
		Halen             uint8
		Addr              [8]byte
	}
	SockaddrNetlink struct {
		unix.SockaddrUnix
		Family uint16
		Groups uint32
	}
	Statx_t   struct{ Attributes uint64 }
	Sysinfo_t struct {
		Totalram, Totalswap uint64
		Unit                uint32
	}
	TCPInfo struct {
		Retransmits, Probes                           uint8
		Unacked, Total_retrans, Dsack_dups            uint32
		Last_ack_recv, Last_data_recv, Last_data_sent uint32
	}
	Timex struct{ Status int32 }

	NetlinkMessage struct {
		Header struct{ Type uint16 }
		Data   []byte
	}
	NetlinkRouteAttr struct {
		Attr  struct{ Type uint16 }
		Value []byte
	}
	Ucred struct {
		Pid int32
		Uid uint32 //nolint:revive // the name in package unix
	}
)

// Count returns 0.
func (*CPUSet) Count() int { return 0 }
