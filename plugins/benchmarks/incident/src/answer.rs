//! Draws the conclusion of a run: which loads were degraded, how much, for how long, and why.

use causes::{Cause, MEASURED, Numbers, judge::judge};
use kperf_sdk::benchmark::prelude::*;
use kperf_text::{line, seconds};

use crate::{
    course::{Course, PARTS, Servers},
    file::{Incident, Quiet},
    suffering::Suffering,
    webhook,
};

const HALF_SECOND_NS: u64 = 500_000_000;

struct Answer {
    name: String,
    suffering: Suffering,
    /// A message for each threshold that failed during the incident.
    missed: Vec<String>,
    before: Numbers,
    during: Numbers,
}

pub(crate) fn give(incident: &Incident, course: &Course) -> Result<Verdict, Failure> {
    for (name, at_ns) in [
        ("incident_begin", course.begin_ns),
        ("incident_end", course.last_ns),
    ] {
        run::report_metric(name, at_ns as f64 / 1e9, "seconds", &[]);
    }
    let answers = incident.quiet.iter().map(|load| of_load(load, course));
    let answers: Vec<Answer> = answers.collect::<Result<_, _>>()?;
    let hurt = answers.iter().filter(|one| one.suffering.is_hurt());
    let worst = hurt.max_by(|a, b| a.suffering.factor().total_cmp(&b.suffering.factor()));
    // The loads of the incident may saturate the load generator, so the result is based on a quiet load only.
    let judged = worst.or(answers.first());
    if let (Some(one), [_, during, _]) = (judged, PARTS) {
        run::conclude_from(&format!("{} {during}", one.name));
    }
    if worst.is_none() && !course.undone.is_empty() {
        let why = course.undone.join(". ");
        return Ok(Verdict::failed(format!(
            "inconclusive: the incident was incomplete: {why}"
        )));
    }
    let mut sentences: Vec<String> = answers.iter().map(Answer::sentence).collect();
    let missed = answers.iter().flat_map(|one| &one.missed);
    let missed: Vec<String> = missed.cloned().collect();
    let passed = missed.is_empty();
    if let Some(one) = worst {
        let cause = one.during.cause(&one.before);
        if let Cause::Client(_) = cause {
            sentences.extend(missed);
            let sentences = sentences.join(". ");
            return Ok(Verdict::failed(format!(
                "inconclusive: the load generator was saturated; run the incident on a machine with idle CPU cores. {sentences}"
            )));
        }
        // The API server has no metric for the quota of its database, so check the error messages.
        let is_full = |why: &String| why.contains("database space exceeded");
        let cause = match course.undone.iter().any(is_full) {
            true => "the API server's database is full: compact and defragment etcd, then disarm its alarm".to_owned(),
            false => {
                let more = each_millisecond(incident, one, &cause);
                cause.sentence() + &more.unwrap_or_default()
            }
        };
        sentences.push(format!("Cause: {cause}"));
        let undone = course.undone.iter();
        sentences.extend(undone.map(|why| format!("The incident was incomplete: {why}")));
    }
    sentences.extend(missed);
    Ok(Verdict::passed_if(passed, sentences.join(". ")))
}

/// Describes how much request latency each millisecond of webhook delay adds, if a webhook of the incident is the
/// cause.
fn each_millisecond(incident: &Incident, answer: &Answer, cause: &Cause) -> Option<String> {
    let Cause::Webhooks(_, Some(slow), None) = cause else {
        return None;
    };
    let delay_ms = webhook::delay_ms(&incident.happens, &slow.name)?;
    let Suffering { before, during, .. } = answer.suffering;
    let each = (during - before) * 1000.0 / delay_ms as f64;
    let text =
        format!(". Each additional millisecond in the webhook adds {each:.2} ms to each request");
    each.is_finite().then_some(text)
}

fn of_load(load: &Quiet, course: &Course) -> Result<Answer, Failure> {
    let name = &load.name;
    let parts = PARTS.map(|part| format!("{name} {part}"));
    let [before, during, _] = &parts;
    // The start of the incident waits for a scrape of the server metrics, which may take seconds, but the phases of the
    // load do not wait. So partition the intervals by timestamp.
    let is_before = |ns: u64| move |one: &run::Second| one.begin_ns + HALF_SECOND_NS < ns;
    let seconds = parts.iter().flat_map(|part| run::seconds(part));
    let (first, later): (Vec<_>, Vec<_>) = seconds.partition(is_before(course.begin_ns));
    let (second, third): (Vec<_>, Vec<_>) = later.into_iter().partition(is_before(course.last_ns));
    let suffering = Suffering::of(&first, &second, &third, course.end_ns).ok_or_else(|| {
        let message =
            format!("{name}: no baseline: no responses were received before the incident");
        Failure::new("load", message)
    })?;
    let labels = [Label::from(("load", name.as_str()))];
    run::report_metric("incident_slowdown", suffering.factor(), "times", &labels);
    if let Some(back) = suffering.back_after {
        run::report_metric("incident_recovery", back, "seconds", &labels);
    }
    Ok(Answer {
        name: name.clone(),
        suffering,
        missed: missed(during, &load.limits)?,
        before: numbers(before, &first, &course.before)?,
        during: numbers(during, &second, &course.during)?,
    })
}

/// Returns a message for each threshold that failed in `phase`. Thresholds apply only during the incident.
fn missed(part: &str, limits: &[String]) -> Result<Vec<String>, Failure> {
    let judged = judge(part, limits, &[], &Err(Failure::new("over", "")))?;
    let missed = judged.missed.into_iter();
    Ok(missed.map(|one| format!("{}: {one}", line(part))).collect())
}

/// Combines the client-side metrics of a phase with the server metrics of the same period.
fn numbers(part: &str, seconds: &[run::Second], servers: &Servers) -> Result<Numbers, Failure> {
    let own = judge(part, &[], &MEASURED, &Err(Failure::new("over", "")))?;
    let pairs = own.numbers.iter().zip(&servers.numbers);
    let all: Vec<Option<f64>> = pairs.map(|(own, server)| own.or(*server)).collect();
    let sent: u64 = seconds.iter().map(|second| second.sent).sum();
    let answered = servers.measures.iter();
    let answered = answered.filter(|one| one.name == "server_answered");
    let answered: f64 = answered.map(|one| one.value).sum();
    let numbers = Numbers::new(&all, sent as f64).among(answered);
    let numbers = numbers.named(&servers.measures);
    Ok(numbers.unread(servers.unread.clone()))
}

impl Answer {
    fn sentence(&self) -> String {
        let Suffering {
            before,
            during,
            is_slower,
            failed,
            back_after,
        } = self.suffering;
        let name = line(&self.name);
        let before = seconds(before);
        let mut text = match (is_slower, during.is_finite()) {
            (true, true) => format!(
                "{name}: median latency degraded from a baseline of {before} to {} during the incident (× {:.1})",
                seconds(during),
                self.suffering.factor()
            ),
            (_, false) => {
                format!("{name}: no responses during the incident (baseline latency {before})")
            }
            (false, true) => format!(
                "{name}: no significant latency increase during the incident (baseline {before})"
            ),
        };
        if failed > 0.0 {
            text.push_str(&format!(", {:.1}% of requests failed", failed * 100.0));
        }
        if self.suffering.is_hurt() {
            text.push_str(&match back_after {
                Some(seconds) if seconds < 1.5 => "; recovered immediately".to_owned(),
                Some(seconds) => format!("; recovery time {seconds:.0} s"),
                None => "; not recovered by the end of the run".to_owned(),
            });
        }
        text
    }
}

#[cfg(test)]
mod tests;
