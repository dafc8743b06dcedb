//! Stories of requests that were refused or have failed, for who asks by their ids.
//!
//! Promise: a request that is answered as its API wants pays one comparison; the others lock what only who asks locks too. What is
//! kept has a bound in bytes, and the oldest go first. No story has a query, a header, a body or a credential. Absent: asking.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

/// What became of one request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Story {
    /// What its answer has as `x-amzn-RequestId`.
    pub request_id: String,
    /// When it was answered.
    pub answered: SystemTime,
    /// Who sent it.
    pub client: IpAddr,
    /// Its verb.
    pub method: String,
    /// The host that it asked for.
    pub host: String,
    /// Its path as it was sent, without the query, and without variables that the operator has named.
    pub path: String,
    /// The id of the API and the name of the stage that it reached.
    pub stage: Option<(Arc<str>, Arc<str>)>,
    /// The status of its answer; `None`: its client has hung up before there was one.
    pub status: Option<u16>,
    /// The phase that decided.
    pub phase: &'static str,
    /// Why.
    pub reason: String,
    /// From its arrival to its answer.
    pub within: Duration,
    /// How long it took to have an authorizer's decision, if one was made.
    pub authorized_within: Option<Duration>,
    /// How long its integration took, if that was called.
    pub integrated_within: Option<Duration>,
}

impl Story {
    fn bytes(&self) -> usize {
        let texts = [&self.request_id, &self.method, &self.host, &self.path, &self.reason];
        size_of::<Self>() + texts.map(String::len).iter().sum::<usize>()
    }
}

/// The stories that one core remembers.
#[derive(Debug, Default)]
pub struct Stories {
    bytes_max: usize,
    kept: Mutex<Kept>,
}

#[derive(Debug, Default)]
struct Kept {
    /// The oldest first.
    stories: VecDeque<Story>,
    bytes: usize,
}

impl Stories {
    /// Room for so many bytes of them; 0 remembers none.
    pub fn new(bytes_max: usize) -> Self {
        Self { bytes_max, kept: Mutex::default() }
    }

    /// Returns the story of the request with this id.
    pub fn find(&self, request_id: &str) -> Option<Story> {
        self.lock().stories.iter().rev().find(|story| story.request_id == request_id).cloned()
    }

    /// Remembers a story in the place of the oldest ones.
    pub(crate) fn keep(&self, story: impl FnOnce() -> Story) {
        if self.bytes_max == 0 {
            return;
        }
        let story = story();
        let mut kept = self.lock();
        kept.bytes += story.bytes();
        kept.stories.push_back(story);
        while kept.bytes > self.bytes_max
            && let Some(oldest) = kept.stories.pop_front()
        {
            kept.bytes -= oldest.bytes();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn story(number: usize) -> Story {
        Story {
            request_id: number.to_string(),
            answered: SystemTime::UNIX_EPOCH,
            client: IpAddr::from([127, 0, 0, 1]),
            method: "GET".into(),
            host: "h".into(),
            path: "/".repeat(100),
            stage: None,
            status: Some(403),
            phase: "route",
            reason: "none".into(),
            within: Duration::ZERO,
            authorized_within: None,
            integrated_within: None,
        }
    }

    #[test]
    fn the_oldest_stories_are_forgotten_when_there_is_no_room() {
        let stories = Stories::new(10 * story(100).bytes());
        (100..200).for_each(|number| stories.keep(|| story(number)));
        let found: Vec<bool> = [100, 189, 190, 199].map(|number| stories.find(&number.to_string()).is_some()).into();
        assert_eq!(found, [false, false, true, true]);
        stories.keep(|| Story { path: "/".repeat(100_000), ..story(200) });
        assert_eq!(stories.lock().bytes, 0, "one that is larger than all room leaves none");
        Stories::new(0).keep(|| panic!("nobody writes what is not kept"));
    }
}
