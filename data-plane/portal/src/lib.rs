//! Serves developer portals.
