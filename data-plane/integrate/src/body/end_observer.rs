//! Reports the end of a response body to those who judge its backend's health, whoever reads the body.

use std::fmt;

use crate::fault::Fault;

type Callback = Box<dyn FnOnce(Option<&Fault>)>;

/// The callbacks of one body. They run once: with the body's error, or without one when the body is dropped.
#[derive(Default)]
pub(crate) struct EndObservers(Option<Callback>);

impl EndObservers {
    pub(crate) fn add(&mut self, callback: impl FnOnce(Option<&Fault>) + 'static) {
        let earlier = self.0.take();
        self.0 = Some(Box::new(move |fault| {
            if let Some(earlier) = earlier {
                earlier(fault);
            }
            callback(fault);
        }));
    }

    pub(crate) fn notify(&mut self, fault: Option<&Fault>) {
        if let Some(callback) = self.0.take() {
            callback(fault);
        }
    }
}

impl Drop for EndObservers {
    fn drop(&mut self) {
        self.notify(None);
    }
}

impl fmt::Debug for EndObservers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EndObservers").finish_non_exhaustive()
    }
}
