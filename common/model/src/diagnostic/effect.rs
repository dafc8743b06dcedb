//! Diagnostic codes that state their effect on a serving API.

use std::borrow::Cow;

/// The consequence of serving a configuration despite a diagnostic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Effect {
    /// Requests that the configuration is meant to serve fail.
    RequestsFail,
    /// Requests that the configuration is meant to reject are accepted, or a secret is less protected.
    ProtectionLost,
    /// Requests fail or protection is lost, depending on the case.
    Either,
    /// No request fails, and no protection is lost.
    Neither,
    /// The raising code cannot determine the effect.
    Unknown,
}

/// The way to remove a diagnostic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Remedy {
    /// An admin provides something in the cluster, and the configuration stays as it is.
    Step,
    /// The author changes the configuration.
    Source,
}

/// A diagnostic code with its effect. Declare one with [`declare_codes!`](crate::declare_codes).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Code {
    name: &'static str,
    effect: Effect,
    remedy: Remedy,
}

impl Code {
    #[doc(hidden)]
    pub const fn new(name: &'static str, effect: Effect, remedy: Remedy) -> Self {
        Self { name, effect, remedy }
    }

    /// Returns the stable, kebab-case identifier.
    pub const fn name(self) -> &'static str {
        self.name
    }

    /// Returns the consequence of ignoring the diagnostic.
    pub const fn effect(self) -> Effect {
        self.effect
    }

    /// Returns whether an admin's step removes the diagnostic.
    pub const fn has_step(self) -> bool {
        matches!(self.remedy, Remedy::Step)
    }

    /// Returns whether requests fail or protection is lost until the configuration changes.
    pub const fn is_blocking(self) -> bool {
        !self.has_step() && !matches!(self.effect, Effect::Neither | Effect::Unknown)
    }
}

impl From<Code> for Cow<'static, str> {
    fn from(code: Code) -> Self {
        Self::Borrowed(code.name)
    }
}

/// Declares a [`Code`] constant for each `CONSTANT = "name": Effect, Remedy;`, and a function `find` that looks them up by name.
#[macro_export]
macro_rules! declare_codes {
    ($visibility:vis, $($(#[$reason:meta])* $constant:ident = $name:literal: $effect:ident, $remedy:ident;)*) => {
        $(
            #[doc = concat!("The code `", $name, "`.")]
            $(#[$reason])*
            $visibility const $constant: $crate::Code = $crate::Code::new($name, $crate::Effect::$effect, $crate::Remedy::$remedy);
        )*

        /// Returns the code that this module declares as `name`. An undeclared code must not be treated as harmless.
        $visibility fn find(name: &str) -> Option<$crate::Code> {
            match name {
                $($name => Some($constant),)*
                _ => None,
            }
        }
    };
}
