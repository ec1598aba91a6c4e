//! The allowed options of each program: only those needed for measurements.

use super::argument_parser::{Grammar, NameList, OptionStyle};

pub(super) const IPERF3_SERVER: Grammar = Grammar {
    style: OptionStyle::Getopt,
    flags: NameList("s server 1 one-off J json V verbose forceflush 4 version4 6 version6"),
    values: NameList(
        "p port f format i interval A affinity idle-timeout server-bitrate-limit \
        server-max-duration rcv-timeout snd-timeout",
    ),
};

pub(super) const IPERF3_CLIENT: Grammar = Grammar {
    style: OptionStyle::Getopt,
    flags: NameList(
        "J json json-stream V verbose forceflush u udp sctp R reverse bidir N no-delay 4 version4 \
        6 version6 Z zerocopy get-server-output udp-counters-64bit repeating-payload \
        dont-fragment",
    ),
    values: NameList(
        "c client p port f format i interval A affinity b bitrate bandwidth pacing-timer fq-rate \
        t time n bytes k blockcount l length P parallel w window C congestion M set-mss S tos \
        dscp L flowlabel O omit T title extra-data connect-timeout cport rcv-timeout snd-timeout \
        nstreams",
    ),
};

/// netperf's options before the `--` argument.
pub(super) const NETPERF: Grammar = Grammar {
    style: OptionStyle::ShortOnly,
    flags: NameList("c C d j 4 6"),
    values: NameList("A a f H I i l n P p t T v W"),
};

pub(super) const NETPERF_TEST: Grammar = Grammar {
    style: OptionStyle::ShortOnly,
    flags: NameList("D 4 6"),
    values: NameList("b d K k M m O o P r S s"),
};

pub(super) const NETSERVER: Grammar = Grammar {
    style: OptionStyle::ShortOnly,
    flags: NameList("D 4 6"),
    values: NameList("p"),
};

pub(super) const QPERF_SERVER: Grammar = Grammar {
    style: OptionStyle::WholeWord,
    flags: NameList(""),
    values: NameList("-lp --listen_port"),
};

pub(super) const QPERF_CLIENT: Grammar = Grammar {
    style: OptionStyle::WholeWord,
    flags: NameList("-u -ub -un -uu -v -vv -vc -vs -vt -vu -vvc -vvs -vvt -vvu"),
    values: NameList(
        "-lp --listen_port -ip --ip_port -t --time -to --timeout -ws --wait_server -m --msg_size \
        -n --no_msgs -sb --sock_buf_size -e --precision",
    ),
};

/// The qperf tests that need no special hardware. `quit` is excluded because it stops the server.
pub(super) const QPERF_TESTS: NameList =
    NameList("conf sctp_bw sctp_lat tcp_bw tcp_lat udp_bw udp_lat");

pub(super) const FORTIO_SERVER: Grammar = Grammar {
    style: OptionStyle::Go,
    flags: NameList("quiet"),
    values: NameList(
        "http-port tcp-port grpc-port udp-port redirect-port ui-path loglevel maxpayloadsizekb",
    ),
};

pub(super) const FORTIO_CLIENT: Grammar = Grammar {
    style: OptionStyle::Go,
    flags: NameList(
        "uniform jitter nocatchup keepalive h2 stdclient quiet compression allow-initial-errors \
        log-errors sequential-warmup http1.0",
    ),
    values: NameList(
        "loglevel json qps c n t r p timeout payload-size maxpayloadsizekb httpbufferkb offset \
        labels abort-on connection-reuse runid",
    ),
};
