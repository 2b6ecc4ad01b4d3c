//! The parts of a region that only serve what earlier releases stored.

mod expiry_reminders;
mod unconverted_requests;
