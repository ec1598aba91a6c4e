//! Takes the manual's pictures of HTML reports. A picture consists of whole panels.

use std::path::Path;

use kperf_tests::ChildProcess;
use serde_json::json;

use super::shell_session::Session;

const CROP_SCRIPT: &str = include_str!("crop.js");
const CROPPED_PAGE: &str = ".screenshot.html";
const WIDTH: u32 = 1100;

/// `arguments` are those of the marker: the report's file, and optionally `from TITLE` and `to TITLE`.
pub(super) fn take(session: &Session, arguments: &[String], image: &Path) -> Result<(), String> {
    let (file, range) = arguments.split_first().ok_or("a screenshot needs a file")?;
    let (mut from, mut to) = ("", "");
    for argument in range {
        match argument.split_once(' ') {
            Some(("from", title)) => from = title,
            Some(("to", title)) => to = title,
            _ => return Err(format!("{argument:?} is not `from TITLE` or `to TITLE`")),
        }
    }
    let script = format!(
        "<script>({CROP_SCRIPT})({}, {})</script></body>",
        json!(from),
        json!(to)
    );
    let html = session.without_directory(&session.read(file)?);
    session.write(CROPPED_PAGE, &html.replace("</body>", &script));

    // The layout does not depend on the window's height, so a first pass can measure the panels.
    let dom = chromium(session, WIDTH, "--dump-dom")?;
    let crop = dom
        .split_once("data-crop=\"")
        .and_then(|(_, rest)| rest.split('"').next())
        .ok_or(format!("{file}: crop.js failed"))?;
    let height = crop.parse().map_err(|_| format!("{file}: {crop}"))?;
    chromium(
        session,
        height,
        &format!("--screenshot={}", image.display()),
    )?;
    Ok(())
}

/// Returns Chromium's standard output.
fn chromium(session: &Session, height: u32, action: &str) -> Result<String, String> {
    // Chromium does not start as root with its sandbox.
    let mut command = session.shell(&format!(
        "chromium --headless --disable-gpu --no-first-run --disable-sync --disable-background-networking \
         $([ $(id -u) != 0 ] || echo --no-sandbox) --hide-scrollbars --window-size={WIDTH},{height} \
         \"$ACTION\" \"file://$PWD/{CROPPED_PAGE}\"",
    ));
    command.env("ACTION", action);
    let output = ChildProcess::start(command).wait();
    match output.code {
        Some(0) => Ok(output.stdout),
        _ => Err(output.stderr),
    }
}
