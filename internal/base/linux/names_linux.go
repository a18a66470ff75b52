package linux

import "golang.org/x/sys/unix"

// The constants of package unix.
const (
	AFS_FS_MAGIC                = unix.AFS_FS_MAGIC
	AFS_SUPER_MAGIC             = unix.AFS_SUPER_MAGIC
	AF_NETLINK                  = unix.AF_NETLINK
	AF_PACKET                   = unix.AF_PACKET
	CAP_SYS_RESOURCE            = unix.CAP_SYS_RESOURCE
	CEPH_SUPER_MAGIC            = unix.CEPH_SUPER_MAGIC
	CIFS_SUPER_MAGIC            = unix.CIFS_SUPER_MAGIC
	CLOCK_BOOTTIME              = unix.CLOCK_BOOTTIME
	CLONE_NEWNET                = unix.CLONE_NEWNET
	EFD_CLOEXEC                 = unix.EFD_CLOEXEC
	EFD_NONBLOCK                = unix.EFD_NONBLOCK
	EPOLLERR                    = unix.EPOLLERR
	EPOLLET                     = unix.EPOLLET
	EPOLLEXCLUSIVE              = unix.EPOLLEXCLUSIVE
	EPOLLHUP                    = unix.EPOLLHUP
	EPOLLIN                     = unix.EPOLLIN
	EPOLLOUT                    = unix.EPOLLOUT
	EPOLLRDHUP                  = unix.EPOLLRDHUP
	EPOLL_CLOEXEC               = unix.EPOLL_CLOEXEC
	EPOLL_CTL_ADD               = unix.EPOLL_CTL_ADD
	EPOLL_CTL_DEL               = unix.EPOLL_CTL_DEL
	ETH_P_ARP                   = unix.ETH_P_ARP
	ETH_P_IP                    = unix.ETH_P_IP
	ETH_P_IPV6                  = unix.ETH_P_IPV6
	FUSE_SUPER_MAGIC            = unix.FUSE_SUPER_MAGIC
	F_OFD_GETLK                 = unix.F_OFD_GETLK
	F_OFD_SETLK                 = unix.F_OFD_SETLK
	F_SETPIPE_SZ                = unix.F_SETPIPE_SZ
	F_SETSIG                    = unix.F_SETSIG
	IFA_ADDRESS                 = unix.IFA_ADDRESS
	IFA_CACHEINFO               = unix.IFA_CACHEINFO
	IFA_FLAGS                   = unix.IFA_FLAGS
	IFA_F_DADFAILED             = unix.IFA_F_DADFAILED
	IFA_F_DEPRECATED            = unix.IFA_F_DEPRECATED
	IFA_F_NODAD                 = unix.IFA_F_NODAD
	IFA_F_NOPREFIXROUTE         = unix.IFA_F_NOPREFIXROUTE
	IFA_F_PERMANENT             = unix.IFA_F_PERMANENT
	IFA_F_TEMPORARY             = unix.IFA_F_TEMPORARY
	IFA_F_TENTATIVE             = unix.IFA_F_TENTATIVE
	IFA_LOCAL                   = unix.IFA_LOCAL
	IPV6_MINHOPCOUNT            = unix.IPV6_MINHOPCOUNT
	IP_FREEBIND                 = unix.IP_FREEBIND
	IP_MINTTL                   = unix.IP_MINTTL
	NETLINK_ROUTE               = unix.NETLINK_ROUTE
	NFS_SUPER_MAGIC             = unix.NFS_SUPER_MAGIC
	NLM_F_ACK                   = unix.NLM_F_ACK
	NLM_F_CREATE                = unix.NLM_F_CREATE
	NLM_F_REPLACE               = unix.NLM_F_REPLACE
	NLM_F_REQUEST               = unix.NLM_F_REQUEST
	OCFS2_SUPER_MAGIC           = unix.OCFS2_SUPER_MAGIC
	PACKET_VNET_HDR             = unix.PACKET_VNET_HDR
	PR_SET_CHILD_SUBREAPER      = unix.PR_SET_CHILD_SUBREAPER
	PR_SET_DUMPABLE             = unix.PR_SET_DUMPABLE
	PR_SET_TIMERSLACK           = unix.PR_SET_TIMERSLACK
	P_PID                       = unix.P_PID
	RENAME_NOREPLACE            = unix.RENAME_NOREPLACE
	RTF_ADDRCONF                = unix.RTF_ADDRCONF
	RTMGRP_IPV4_IFADDR          = unix.RTMGRP_IPV4_IFADDR
	RTMGRP_IPV6_IFADDR          = unix.RTMGRP_IPV6_IFADDR
	RTMGRP_LINK                 = unix.RTMGRP_LINK
	RTM_GETADDR                 = unix.RTM_GETADDR
	RT_SCOPE_UNIVERSE           = unix.RT_SCOPE_UNIVERSE
	SCM_CREDENTIALS             = unix.SCM_CREDENTIALS
	SMB2_SUPER_MAGIC            = unix.SMB2_SUPER_MAGIC
	SMB_SUPER_MAGIC             = unix.SMB_SUPER_MAGIC
	SOCK_CLOEXEC                = unix.SOCK_CLOEXEC
	SOCK_NONBLOCK               = unix.SOCK_NONBLOCK
	SOL_PACKET                  = unix.SOL_PACKET
	SO_DOMAIN                   = unix.SO_DOMAIN
	SO_PASSCRED                 = unix.SO_PASSCRED
	SO_PEERCRED                 = unix.SO_PEERCRED
	SPLICE_F_MOVE               = unix.SPLICE_F_MOVE
	SPLICE_F_NONBLOCK           = unix.SPLICE_F_NONBLOCK
	STATX_ATTR_MOUNT_ROOT       = unix.STATX_ATTR_MOUNT_ROOT
	STATX_BASIC_STATS           = unix.STATX_BASIC_STATS
	STA_UNSYNC                  = unix.STA_UNSYNC
	ST_RDONLY                   = unix.ST_RDONLY
	SYNC_FILE_RANGE_WAIT_BEFORE = unix.SYNC_FILE_RANGE_WAIT_BEFORE
	SYNC_FILE_RANGE_WRITE       = unix.SYNC_FILE_RANGE_WRITE
	SYS_ACCEPT4                 = unix.SYS_ACCEPT4
	SYS_EPOLL_CTL               = unix.SYS_EPOLL_CTL
	SYS_EPOLL_PWAIT             = unix.SYS_EPOLL_PWAIT
	SYS_SPLICE                  = unix.SYS_SPLICE
	SYS_TIMER_CREATE            = unix.SYS_TIMER_CREATE
	SYS_TIMER_SETTIME           = unix.SYS_TIMER_SETTIME
	SizeofIfAddrmsg             = unix.SizeofIfAddrmsg
	SizeofNlMsghdr              = unix.SizeofNlMsghdr
	SizeofRtAttr                = unix.SizeofRtAttr
	TCP_INFO                    = unix.TCP_INFO
	TCP_KEEPIDLE                = unix.TCP_KEEPIDLE
	TFD_CLOEXEC                 = unix.TFD_CLOEXEC
	TFD_NONBLOCK                = unix.TFD_NONBLOCK
	TFD_TIMER_ABSTIME           = unix.TFD_TIMER_ABSTIME
	TMPFS_MAGIC                 = unix.TMPFS_MAGIC
	UMOUNT_NOFOLLOW             = unix.UMOUNT_NOFOLLOW
	V9FS_MAGIC                  = unix.V9FS_MAGIC
)

//nolint:revive // the types of package unix, which documents them
type (
	CPUSet            = unix.CPUSet
	EpollEvent        = unix.EpollEvent
	ItimerSpec        = unix.ItimerSpec
	Siginfo           = unix.Siginfo
	SockFilter        = unix.SockFilter
	SockaddrLinklayer = unix.SockaddrLinklayer
	SockaddrNetlink   = unix.SockaddrNetlink
	Statx_t           = unix.Statx_t
	Sysinfo_t         = unix.Sysinfo_t
	TCPInfo           = unix.TCPInfo
	Timex             = unix.Timex
)
