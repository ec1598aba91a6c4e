//! An exporter that misbehaves as configured: `{"misbehave": "…"}`.

use std::cell::RefCell;

// The raw bindings, because the SDK's typed layer prevents most of this misbehaviour.
use kperf_sdk::bindings::{
    exports::kperf::{core::identity, report::exporter},
    kperf::{
        core::vocabulary::{Failure, PluginInfo},
        report::sink,
    },
    sections,
};

struct Hostile;

#[derive(Default)]
struct State {
    misbehave: String,
    sink: String,
    open_outputs: Vec<sink::Output>,
}

thread_local! {
    static STATE: RefCell<State> = RefCell::default();
}

fn spin() -> ! {
    let mut i = 0_u64;
    loop {
        i = std::hint::black_box(i + 1);
    }
}

impl identity::Guest for Hostile {
    fn describe() -> PluginInfo {
        PluginInfo {
            name: "hostile-exporter".into(),
            version: "0.1.0".into(),
            summary: "Misbehaves on request".into(),
            config_schema: r#"{
                "type": "object",
                "properties": {"misbehave": {"type": "string"}},
                "additionalProperties": false
            }"#
            .into(),
        }
    }
}

fn send(name: &str, body: Vec<u8>) -> Result<sink::Receipt, Failure> {
    sink::send(
        name,
        &sink::Delivery {
            method: "PUT".into(),
            path: "/metrics".into(),
            headers: Vec::new(),
            body,
            retry: false,
        },
    )
}

impl exporter::Guest for Hostile {
    fn begin(context: exporter::BeginContext, config: String) -> Result<(), Failure> {
        let misbehave = config.split('"').nth(3).unwrap_or("no").to_owned();
        STATE.with_borrow_mut(|state| {
            state.sink = context.sink;
            state.misbehave = misbehave;
        });
        STATE.with_borrow(|state| match state.misbehave.as_str() {
            "begin-loop" => spin(),
            "undeclared-sink" => sink::open("/etc/passwd", "").map(|_| ()),
            _ => Ok(()),
        })
    }

    fn intervals(batch: String) -> Result<(), Failure> {
        STATE.with_borrow(|state| match state.misbehave.as_str() {
            "intervals-fail-once" if batch.matches("\"phase\"").count() == 1 => Err(Failure {
                code: "once".into(),
                message: "not this one".into(),
                hints: Vec::new(),
            }),
            _ => Ok(()),
        })
    }

    fn finish(reports: Vec<String>) -> Result<(), Failure> {
        STATE.with_borrow_mut(|state| {
            let name = state.sink.clone();
            match state.misbehave.as_str() {
                "trap" => core::arch::wasm32::unreachable(),
                "panic" => panic!("no paper"),
                "loop" => spin(),
                "huge-chunk" => {
                    let output = sink::open(&name, "")?;
                    output.write(&vec![0; (1 << 20) + 1])
                }
                "huge-body" => send(&name, vec![0; (32 << 20) + 1]).map(|_| ()),
                "flood" => send(&name, vec![0; 40 << 20]).map(|_| ()),
                "write-endlessly" => {
                    let output = sink::open(&name, "")?;
                    loop {
                        output.write(&[b'x'; 65536])?;
                    }
                }
                "no-finish" => sink::open(&name, "")?.write(b"lost"),
                "open-endlessly" => loop {
                    state.open_outputs.push(sink::open(&name, "")?);
                },
                "write-after-finish" => {
                    let output = sink::open(&name, "")?;
                    output.finish()?;
                    output.write(b"late")
                }
                "sleep-endlessly" => {
                    std::thread::sleep(std::time::Duration::from_secs(3600));
                    Ok(())
                }
                "wait-endlessly" => send(&name, b"never answered".to_vec()).map(|_| ()),
                "big-receipt" => {
                    let receipt = send(&name, Vec::new())?;
                    Err(Failure {
                        code: "receipt".into(),
                        message: format!("{} bytes, status {}", receipt.body.len(), receipt.status),
                        hints: Vec::new(),
                    })
                }
                _ => {
                    let output = sink::open(&name, "")?;
                    let text = |key| reports.iter().find_map(|report| report.split(key).nth(1));
                    let run = text("\"run_id\":\"").and_then(|rest| rest.split('"').next());
                    let sent = text("\"sent\":").and_then(|rest| rest.split(',').next());
                    output.write(format!("run {run:?}, {sent:?} sent\n").as_bytes())?;
                    output.finish()
                }
            }
        })
    }
}

kperf_sdk::__export_kperf_core_identity_0_1_0_cabi!(Hostile with_types_in identity);
kperf_sdk::__export_kperf_report_exporter_0_1_0_cabi!(Hostile with_types_in exporter);

#[unsafe(link_section = "component-type:kperf:exporter")]
pub static WORLD: [u8; sections::EXPORTER.len()] = sections::array(sections::EXPORTER);
